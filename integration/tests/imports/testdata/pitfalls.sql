-- What an import must carry over, given -e keyless=full,copy. It runs as rdsadmin in app, after rds.sql.
SET ROLE app;
CREATE SCHEMA odd;

-- json has no equality, so REPLICA IDENTITY FULL cannot work.
CREATE TABLE odd.events (body json);
INSERT INTO odd.events SELECT json_build_object('n', n % 10) FROM generate_series(1, 20) n;
-- These have a key, and yet no replica identity.
CREATE TABLE odd.anonymous (id integer PRIMARY KEY);
ALTER TABLE odd.anonymous REPLICA IDENTITY NOTHING;
CREATE TABLE odd.deferred (id integer PRIMARY KEY DEFERRABLE);
INSERT INTO odd.anonymous VALUES (1), (2);
INSERT INTO odd.deferred VALUES (1), (2);
-- This has a replica identity, and no primary key.
CREATE TABLE odd.codes (code text NOT NULL UNIQUE);
ALTER TABLE odd.codes REPLICA IDENTITY USING INDEX codes_code_key;
INSERT INTO odd.codes VALUES ('a'), ('b');

-- A margin would overflow the first. The second has never been called.
CREATE SEQUENCE odd.nearly_full AS integer CYCLE;
SELECT setval('odd.nearly_full', 2147483600);
CREATE SEQUENCE odd.unused START 7;
CREATE SEQUENCE odd.countdown INCREMENT -1;
SELECT nextval('odd.countdown'), nextval('odd.countdown');

CREATE TYPE odd.mood AS ENUM ('calm', 'busy');
CREATE TABLE odd."Price ""list"" o'mine" (
    "Id"    integer PRIMARY KEY,
    dropped integer,
    net     double precision,
    gross   double precision GENERATED ALWAYS AS (net * 1.19) STORED,
    mood    odd.mood[] DEFAULT '{calm,NULL}',
    since   timestamptz DEFAULT '2024-03-04 05:06:07.8+09',
    lasts   interval DEFAULT '-1 day -2 hours',
    toasted bytea
);
ALTER TABLE odd."Price ""list"" o'mine" DROP dropped, ALTER toasted SET STORAGE EXTERNAL;
INSERT INTO odd."Price ""list"" o'mine" ("Id", net, toasted)
SELECT n, n / 3.0, repeat(md5(n::text), 300)::bytea FROM generate_series(1, 5) n;

CREATE TABLE odd.animals (id integer PRIMARY KEY);
CREATE TABLE odd.birds (wings integer, PRIMARY KEY (id)) INHERITS (odd.animals);
INSERT INTO odd.animals VALUES (1);
INSERT INTO odd.birds VALUES (1, 2), (2, 2);
CREATE MATERIALIZED VIEW odd.zoo AS SELECT a.id FROM odd.animals a, (SELECT) one;
CREATE MATERIALIZED VIEW odd.census AS SELECT count(*) AS total FROM odd.zoo;
CREATE MATERIALIZED VIEW odd.unpopulated AS SELECT 1 AS one WITH NO DATA;

CREATE TABLE odd.readings (year integer PRIMARY KEY) PARTITION BY LIST (year);
CREATE TABLE odd.readings_2025 PARTITION OF odd.readings FOR VALUES IN (2025);
INSERT INTO odd.readings VALUES (2025);

-- The policy does not apply to the owner's members.
CREATE TABLE odd.tenants (name text PRIMARY KEY);
INSERT INTO odd.tenants VALUES ('app'), ('another');
ALTER TABLE odd.tenants ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON odd.tenants USING (name = current_user);

-- A row is older than the constraint that it violates.
CREATE TABLE odd.offers (id integer PRIMARY KEY, price integer);
INSERT INTO odd.offers VALUES (1, -1), (2, 1);
ALTER TABLE odd.offers ADD CHECK (price > 0) NOT VALID;

GRANT USAGE, CREATE ON SCHEMA odd TO rds_superuser;
GRANT SELECT ON odd.codes TO rds_superuser, rds_iam;
ALTER DEFAULT PRIVILEGES IN SCHEMA odd GRANT SELECT ON TABLES TO rds_iam;
SET ROLE rds_superuser;
CREATE TABLE odd.vendor_owned (id integer PRIMARY KEY);
INSERT INTO odd.vendor_owned VALUES (1);
RESET ROLE;
-- All of this role's privileges come through the vendor's group.
CREATE ROLE operator IN ROLE rds_superuser;

-- Only a superuser can own an event trigger.
CREATE FUNCTION odd.forbid() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
    IF to_regclass('public.forbidden') IS NOT NULL THEN RAISE 'that name is forbidden'; END IF; END $$;
CREATE EVENT TRIGGER forbid ON ddl_command_end EXECUTE FUNCTION odd.forbid();

SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');

-- What an import must refuse by name. It runs as rdsadmin in app, and remedies.sql removes it.
CREATE ROLE forgotten LOGIN PASSWORD 'in no inventory';
CREATE SCHEMA obstacles AUTHORIZATION app;
CREATE TABLE obstacles.not_owned (id integer PRIMARY KEY);
CREATE ROLE stranger;
ALTER TABLE obstacles.not_owned OWNER TO stranger;

CREATE FOREIGN DATA WRAPPER obstacles;
CREATE SERVER unreadable FOREIGN DATA WRAPPER obstacles;
CREATE USER MAPPING FOR stranger SERVER unreadable OPTIONS (password 'hidden');

INSERT INTO pg_extension (oid, extname, extowner, extnamespace, extrelocatable, extversion)
SELECT pg_nextoid('pg_extension', 'oid', 'pg_extension_oid_index'), name, 10, 'public'::regnamespace, false, '1.0'
FROM unnest('{timescaledb,homemade}'::name[]) name;

SET ROLE app;
CREATE TABLE obstacles.forced_policy (id integer PRIMARY KEY);
ALTER TABLE obstacles.forced_policy ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;

CREATE FUNCTION obstacles.skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TABLE obstacles.always_fires (id integer PRIMARY KEY);
CREATE TRIGGER always_fires BEFORE INSERT ON obstacles.always_fires FOR EACH ROW EXECUTE FUNCTION obstacles.skip();
ALTER TABLE obstacles.always_fires ENABLE ALWAYS TRIGGER always_fires;
CREATE TABLE obstacles.replica_fires (id integer PRIMARY KEY);
CREATE TRIGGER replica_fires BEFORE INSERT ON obstacles.replica_fires FOR EACH ROW EXECUTE FUNCTION obstacles.skip();
ALTER TABLE obstacles.replica_fires ENABLE REPLICA TRIGGER replica_fires;

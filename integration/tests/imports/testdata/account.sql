-- What an import once lost or changed in silence, and now carries. It runs as postgres in app, on a plain server.
CREATE EXTENSION hstore;
CREATE EXTENSION citext;
CREATE EXTENSION rates;
DELETE FROM rates WHERE n = 1;
REVOKE USAGE ON LANGUAGE sql FROM PUBLIC;
REVOKE USAGE ON TYPE money FROM PUBLIC;
REVOKE CONNECT ON DATABASE postgres, template1 FROM PUBLIC;
GRANT CONNECT ON DATABASE postgres, template1 TO importer;
-- These names mean nothing on this server.
CREATE ROLE rds_app LOGIN PASSWORD 'rds_app-password' IN ROLE app;
CREATE ROLE pgbouncer LOGIN PASSWORD 'pgbouncer-password' IN ROLE app;
ALTER DATABASE app SET xmloption = document;
ALTER DATABASE app SET array_nulls = off;

SET ROLE app;
CREATE TABLE acknowledged (id int PRIMARY KEY);
CREATE TABLE periods (i interval, who citext, n numeric);
INSERT INTO periods VALUES ('1 mon', 'Ann', 2.0), ('30 days', 'ann', 2.00);
CREATE TABLE base (id int PRIMARY KEY);
CREATE TABLE pay (amount int, PRIMARY KEY (id)) INHERITS (base);
ALTER TABLE base ADD fee int;
INSERT INTO pay VALUES (1, 100, 3);
CREATE TABLE parents (id int PRIMARY KEY);
CREATE UNLOGGED TABLE children (id int PRIMARY KEY REFERENCES parents);
CREATE TABLE orphans (id int PRIMARY KEY REFERENCES base);
INSERT INTO parents VALUES (1);
CREATE TABLE doubled (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED, text xml, list text[]);
ALTER TABLE doubled REPLICA IDENTITY FULL;
INSERT INTO doubled (id, text, list) VALUES (1, 'no document', ARRAY[NULL]);
CREATE TABLE large AS SELECT n FROM generate_series(1, 1200000) n;
ALTER TABLE large ADD PRIMARY KEY (n);
CREATE MATERIALIZED VIEW current AS SELECT count(*) FROM base;
CREATE TABLE readings AS SELECT n FROM generate_series(1, 2) n;
CREATE MATERIALIZED VIEW snapshot AS SELECT r.n FROM readings r, (SELECT) one;
DELETE FROM readings;
RESET ROLE;
ALTER TABLE orphans DISABLE TRIGGER ALL;
SELECT 'ALTER DATABASE app SET transaction_timeout = 300' FROM pg_settings WHERE name = 'transaction_timeout' \gexec

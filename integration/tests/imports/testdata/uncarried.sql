-- What an import cannot carry, and must name. It runs as postgres in app, after account.sql.
CREATE EXTENSION file_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE hosts (line text) SERVER files OPTIONS (filename '/etc/hostname');
CREATE SCHEMA pgbouncer AUTHORIZATION app;
CREATE ROLE replicator;
CREATE SCHEMA replicator;
SET ROLE app;
CREATE TABLE pgbouncer.users (name text PRIMARY KEY);
CREATE TABLE jobs (id int PRIMARY KEY);
INSERT INTO jobs VALUES (1);
CREATE TABLE no_jobs_yet (id int PRIMARY KEY);
CREATE TABLE outbox (id serial PRIMARY KEY, tx xid8 DEFAULT pg_current_xact_id(), old bigint DEFAULT txid_current());
CREATE TABLE bookings (day date PRIMARY KEY CHECK (day >= current_date));
CREATE TABLE events (at timestamptz PRIMARY KEY, day date, ends timestamptz,
    CONSTRAINT zoned CHECK (at::date = day), CONSTRAINT harmless CHECK (ends > at + interval '1 day'));
CREATE TABLE watched (relid oid PRIMARY KEY, harmless oid);
INSERT INTO watched VALUES ('bookings'::regclass, lo_create(0));
CREATE TYPE color AS ENUM ('red', 'green');
CREATE TABLE hashed (k color PRIMARY KEY) PARTITION BY HASH (k);
CREATE TABLE hashed_0 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE hashed_1 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE accounts (id int PRIMARY KEY, "system_user" text);
RESET ROLE;
ALTER EXTENSION hstore ADD TABLE jobs;
ALTER EXTENSION hstore ADD TABLE no_jobs_yet;
SET check_function_bodies = off;
CREATE FUNCTION who() RETURNS text LANGUAGE sql AS 'SELECT system_user FROM accounts';
CREATE FUNCTION checkpoints() RETURNS bigint LANGUAGE sql AS 'SELECT checkpoints_timed FROM pg_stat_bgwriter';
CREATE FUNCTION buffers() RETURNS bigint LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT buffers_backend FROM pg_stat_bgwriter); END';
CREATE FUNCTION to_bin(n int) RETURNS text LANGUAGE sql AS 'SELECT n::bit(8)::text';
CREATE FUNCTION poll(since bigint) RETURNS SETOF base LANGUAGE sql
    AS 'SELECT * FROM base WHERE xmin::text::bigint > since';
CREATE FUNCTION harmless() RETURNS json LANGUAGE sql AS 'SELECT to_json(a.system_user)::json FROM accounts a';
CREATE DATABASE blueprint IS_TEMPLATE true;
\connect blueprint
CREATE TABLE defaults AS SELECT 1 AS n;

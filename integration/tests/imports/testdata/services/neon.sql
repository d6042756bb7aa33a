-- Resembles Neon, with two roles from the console.
CREATE ROLE neon_superuser CREATEROLE CREATEDB REPLICATION BYPASSRLS
    IN ROLE pg_read_all_data, pg_write_all_data, pg_create_subscription;
GRANT pg_monitor, pg_signal_backend TO neon_superuser WITH ADMIN OPTION;
CREATE ROLE app LOGIN CREATEROLE CREATEDB REPLICATION BYPASSRLS PASSWORD :'app' IN ROLE neon_superuser;
CREATE ROLE importer LOGIN CREATEROLE CREATEDB REPLICATION BYPASSRLS PASSWORD :'importer' IN ROLE neon_superuser;
CREATE DATABASE app OWNER app;
GRANT ALL ON DATABASE app TO neon_superuser;

CREATE TABLE health_check (id serial PRIMARY KEY);
CREATE SCHEMA neon_migration CREATE TABLE migration_id (key integer PRIMARY KEY);
CREATE SCHEMA neon;
INSERT INTO pg_extension (oid, extname, extowner, extnamespace, extrelocatable, extversion)
VALUES (pg_nextoid('pg_extension', 'oid', 'pg_extension_oid_index'), 'neon', 10, 'neon'::regnamespace, false, '1');
\connect app
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO neon_superuser WITH GRANT OPTION;

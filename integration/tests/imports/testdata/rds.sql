-- Makes a PostgreSQL 15 of `initdb -U rdsadmin` resemble RDS. It runs as rdsadmin, with the psql variables app and
-- importer set to those roles' passwords.
CREATE DATABASE rdsadmin;
REVOKE ALL ON DATABASE rdsadmin FROM PUBLIC;
CREATE ROLE rds_replication;
CREATE ROLE rds_password;
CREATE ROLE rds_iam;
CREATE ROLE rdsrepladmin NOINHERIT REPLICATION;
-- Despite pg_read_all_data, rdsutils.c does not let it read pg_authid.
CREATE ROLE rds_superuser;
GRANT pg_read_all_data TO rds_superuser WITH ADMIN OPTION;
GRANT pg_monitor, pg_signal_backend, pg_checkpoint, rds_replication, rds_password TO rds_superuser WITH ADMIN OPTION;
GRANT SET ON PARAMETER session_replication_role TO rds_superuser;

-- The master user has the name that the new cluster gives its superuser.
CREATE ROLE postgres LOGIN CREATEDB CREATEROLE PASSWORD 'master' VALID UNTIL 'infinity' IN ROLE rds_superuser;
ALTER DATABASE postgres OWNER TO postgres;
ALTER DATABASE template1 OWNER TO postgres;

SET ROLE postgres;
CREATE ROLE app LOGIN PASSWORD :'app' ROLE postgres;
CREATE DATABASE app OWNER app;
CREATE ROLE importer LOGIN PASSWORD :'importer' IN ROLE app, pg_monitor, pg_signal_backend;
GRANT rds_superuser, rds_replication TO importer;
RESET ROLE;
-- RDS derives this from the membership in rds_replication.
ALTER ROLE importer REPLICATION;

\connect app
-- An extension that no package has, so it is entered into the catalog.
INSERT INTO pg_extension (oid, extname, extowner, extnamespace, extrelocatable, extversion)
VALUES (pg_nextoid('pg_extension', 'oid', 'pg_extension_oid_index'), 'aws_commons', 'rds_superuser'::regrole,
    'public'::regnamespace, false, '1.2');
CREATE SCHEMA aws_commons AUTHORIZATION rds_superuser;
CREATE FUNCTION aws_commons.create_s3_uri(bucket text, path text) RETURNS text RETURN bucket || '/' || path;
ALTER EXTENSION aws_commons ADD SCHEMA aws_commons;
ALTER EXTENSION aws_commons ADD FUNCTION aws_commons.create_s3_uri;
GRANT USAGE ON SCHEMA aws_commons TO app;
GRANT CREATE ON SCHEMA public TO rds_superuser;

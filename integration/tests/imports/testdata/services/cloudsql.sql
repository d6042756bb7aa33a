-- Resembles Cloud SQL, with users and a database from the console.
CREATE DATABASE cloudsqladmin;
CREATE ROLE cloudsqlsuperuser LOGIN CREATEROLE CREATEDB IN ROLE pg_monitor, pg_signal_backend, pg_create_subscription;
CREATE ROLE cloudsqlagent LOGIN CREATEROLE CREATEDB IN ROLE cloudsqlsuperuser;
CREATE ROLE cloudsqlreplica LOGIN REPLICATION IN ROLE pg_monitor;
CREATE ROLE cloudsqliamuser;
CREATE ROLE app LOGIN CREATEROLE CREATEDB PASSWORD :'app' IN ROLE cloudsqlsuperuser;
CREATE ROLE importer LOGIN CREATEROLE CREATEDB PASSWORD :'importer' IN ROLE cloudsqlsuperuser;
-- The service lets its administrators give REPLICATION. Here that takes the attribute, and ADMIN.
CREATE ROLE postgres LOGIN CREATEROLE CREATEDB REPLICATION PASSWORD :'app' IN ROLE cloudsqlsuperuser;
GRANT importer TO postgres WITH ADMIN TRUE, INHERIT FALSE, SET FALSE;
ALTER DATABASE postgres OWNER TO cloudsqlsuperuser;
CREATE DATABASE app OWNER cloudsqlsuperuser;
\connect app
GRANT EXECUTE ON FUNCTION pg_replication_origin_create TO cloudsqlsuperuser;

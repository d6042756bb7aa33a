-- A managed service with PostgreSQL 17, whose group owns the database. It runs as rdsadmin, with the psql variables app
-- and importer set to those roles' passwords.
CREATE ROLE rds_superuser IN ROLE pg_monitor, pg_signal_backend, pg_create_subscription;
CREATE ROLE app LOGIN CREATEROLE PASSWORD :'app' IN ROLE rds_superuser;
CREATE ROLE postgres LOGIN CREATEDB CREATEROLE IN ROLE rds_superuser, app;
CREATE ROLE importer LOGIN REPLICATION PASSWORD :'importer' IN ROLE rds_superuser, app;
CREATE DATABASE app OWNER rds_superuser;

-- The creator of a role has two grants of it, and only the second allows SET ROLE.
SET ROLE app;
CREATE ROLE archivist;
GRANT archivist TO app;

-- Resembles Aurora, with an application that logs in by IAM.
CREATE DATABASE rdsadmin;
CREATE ROLE rds_iam;
CREATE ROLE rds_replication;
CREATE ROLE rds_superuser IN ROLE pg_monitor, pg_signal_backend, pg_create_subscription;
CREATE ROLE postgres LOGIN CREATEROLE CREATEDB PASSWORD :'app';
GRANT rds_superuser, rds_replication, rds_iam TO postgres WITH ADMIN OPTION;
-- The service derives REPLICATION from the membership in rds_replication.
CREATE ROLE importer LOGIN REPLICATION PASSWORD :'importer';
SET ROLE postgres;
CREATE ROLE app LOGIN CREATEROLE CREATEDB IN ROLE rds_iam;
RESET ROLE;
CREATE DATABASE app OWNER app;
\connect app
-- It is not known whether Aurora has this function.
REVOKE EXECUTE ON FUNCTION pg_walfile_name FROM PUBLIC;

-- Resembles a flexible server of Azure, whose administrator has created the application's role.
CREATE DATABASE azure_maintenance;
CREATE DATABASE azure_sys;
ALTER ROLE azuresu SET search_path = pg_catalog;
CREATE ROLE replication LOGIN REPLICATION IN ROLE pg_use_reserved_connections;
CREATE ROLE azure_pg_admin;
GRANT pg_monitor, pg_signal_backend, pg_create_subscription, pg_read_all_data TO azure_pg_admin WITH ADMIN OPTION;
CREATE ROLE dba LOGIN CREATEROLE CREATEDB REPLICATION BYPASSRLS PASSWORD :'app';
GRANT azure_pg_admin TO dba WITH ADMIN OPTION;
CREATE TABLESPACE temptblspace OWNER azure_pg_admin LOCATION '/srv/service/pg_tmp';
ALTER SYSTEM SET temp_tablespaces = temptblspace;
SELECT pg_reload_conf();
ALTER DATABASE postgres OWNER TO azure_pg_admin;
CREATE DATABASE app OWNER azure_pg_admin;
\connect app
ALTER SCHEMA public OWNER TO azure_pg_admin;
GRANT SELECT ON pg_config TO azure_pg_admin;
SET ROLE dba;
CREATE ROLE app LOGIN PASSWORD :'app' IN ROLE azure_pg_admin;

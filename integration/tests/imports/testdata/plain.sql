-- A server that is no managed service. It needs the psql variables app and importer, with those roles' passwords.
CREATE ROLE app LOGIN PASSWORD :'app';
CREATE ROLE importer LOGIN REPLICATION PASSWORD :'importer' IN ROLE app, pg_monitor, pg_signal_backend;
CREATE DATABASE app OWNER app;
SELECT CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'ALTER ROLE importer SUPERUSER'
  ELSE 'GRANT pg_create_subscription TO importer; GRANT SET ON PARAMETER session_replication_role TO importer' END
\gexec

-- A plain server whose administrator owns everything, and is the application's login.
CREATE ROLE app LOGIN CREATEROLE CREATEDB REPLICATION PASSWORD :'app';
GRANT pg_monitor, pg_signal_backend, pg_create_subscription TO app WITH ADMIN OPTION;
CREATE DATABASE app OWNER app;

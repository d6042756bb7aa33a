-- Resembles Supabase. The application is postgres, and shares the database postgres with the services.
CREATE ROLE anon;
CREATE ROLE authenticated;
CREATE ROLE service_role BYPASSRLS;
ALTER ROLE anon SET statement_timeout = '3s';
CREATE ROLE authenticator LOGIN NOINHERIT IN ROLE anon, authenticated, service_role;
ALTER ROLE authenticator SET session_preload_libraries = safeupdate;
CREATE ROLE supabase_auth_admin LOGIN NOINHERIT CREATEROLE;
CREATE ROLE supabase_storage_admin LOGIN NOINHERIT CREATEROLE IN ROLE authenticator;
CREATE ROLE dashboard_user CREATEROLE CREATEDB REPLICATION;
CREATE ROLE pgbouncer LOGIN;
CREATE ROLE postgres LOGIN CREATEROLE CREATEDB REPLICATION BYPASSRLS PASSWORD :'app';
ALTER ROLE postgres SET search_path = "$user", public, extensions;
GRANT anon, authenticated, service_role, pg_monitor, pg_signal_backend, pg_create_subscription, pg_read_all_data
    TO postgres WITH ADMIN OPTION;
ALTER DATABASE postgres OWNER TO postgres;
GRANT ALL ON DATABASE postgres TO dashboard_user;
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO postgres, anon, authenticated, service_role;
ALTER DEFAULT PRIVILEGES FOR ROLE postgres IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated, service_role;

CREATE SCHEMA pgbouncer AUTHORIZATION pgbouncer;
CREATE SCHEMA extensions AUTHORIZATION postgres;
CREATE EXTENSION pgcrypto SCHEMA extensions;
CREATE EXTENSION pg_stat_statements SCHEMA extensions;
CREATE FUNCTION extensions.watch_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN NOTIFY pgrst; END';
CREATE EVENT TRIGGER watch_ddl ON ddl_command_end EXECUTE FUNCTION extensions.watch_ddl();

-- No package has these extensions, so they are entered into the catalog.
CREATE SCHEMA graphql;
CREATE SCHEMA vault CREATE TABLE secrets (name text PRIMARY KEY);
INSERT INTO pg_extension
SELECT pg_nextoid('pg_extension', 'oid', 'pg_extension_oid_index'), name, 10, home::regnamespace, false, '1', tables, rows
FROM (VALUES ('pg_graphql', 'graphql', NULL, NULL),
    ('supabase_vault', 'vault', ARRAY['vault.secrets'::regclass::oid], ARRAY[''])) e (name, home, tables, rows);
ALTER EXTENSION supabase_vault ADD TABLE vault.secrets;
GRANT SELECT ON vault.secrets TO postgres;

CREATE SCHEMA realtime CREATE TABLE subscription (id serial PRIMARY KEY);
CREATE SCHEMA storage CREATE TABLE objects (name text PRIMARY KEY);
ALTER TABLE storage.objects OWNER TO supabase_storage_admin, ENABLE ROW LEVEL SECURITY;

CREATE SCHEMA auth;
GRANT ALL ON SCHEMA auth TO supabase_auth_admin;
GRANT USAGE ON SCHEMA auth TO postgres, anon, authenticated, service_role;
SET ROLE supabase_auth_admin;
CREATE TABLE auth.users (id serial PRIMARY KEY);
ALTER TABLE auth.users ENABLE ROW LEVEL SECURITY;
INSERT INTO auth.users SELECT FROM generate_series(1, 2);
GRANT ALL ON auth.users TO postgres;
CREATE FUNCTION auth.uid() RETURNS integer STABLE RETURN current_setting('request.jwt.claim.sub', true)::integer;

SET ROLE postgres;
CREATE TABLE profiles (id integer PRIMARY KEY DEFAULT auth.uid() REFERENCES auth.users);
INSERT INTO profiles VALUES (1), (2);
ALTER TABLE profiles ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON profiles TO authenticated USING (id = auth.uid());
CREATE FUNCTION count_users() RETURNS bigint SECURITY DEFINER RETURN (SELECT count(*) FROM auth.users);
CREATE PUBLICATION supabase_realtime FOR TABLE profiles;

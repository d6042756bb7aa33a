-- What gives other answers although all rows are equal, if an owner or a setting changes. It runs as rdsadmin in app.
CREATE ROLE report LOGIN PASSWORD 'report-password';
CREATE ROLE intern LOGIN PASSWORD 'intern-password';
CREATE ROLE leaver LOGIN PASSWORD 'leaver-password';
CREATE ROLE accountants ROLE report;
GRANT CONNECT ON DATABASE app TO app, report, intern, leaver;
ALTER ROLE report SET statement_timeout = '7min';
ALTER ROLE postgres PASSWORD 'postgres-password';

-- These hide the server's values from init --from.
ALTER ROLE importer SET idle_in_transaction_session_timeout = '61s';
ALTER ROLE importer SET timezone = 'Asia/Tokyo';

-- The master user is no superuser, so the policy applies to its view and its function.
GRANT postgres TO importer;
ALTER ROLE importer BYPASSRLS;
CREATE SCHEMA master AUTHORIZATION postgres;
SET ROLE postgres;
CREATE TABLE master.notes (id serial PRIMARY KEY, tenant text);
INSERT INTO master.notes (tenant) VALUES ('app'), ('report'), ('another');
ALTER TABLE master.notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON master.notes USING (tenant = session_user);
CREATE VIEW master.my_notes AS SELECT n.* FROM master.notes n, (SELECT) one;
CREATE FUNCTION master.count_notes() RETURNS bigint LANGUAGE sql SECURITY DEFINER
    AS 'SELECT count(*) FROM master.notes';
GRANT USAGE ON SCHEMA master TO app, report;
GRANT SELECT ON master.my_notes TO app, report;

SET ROLE app;
CREATE TABLE public.stock (id integer PRIMARY KEY, n integer);
INSERT INTO public.stock VALUES (1, 10), (2, 20);
GRANT SELECT ON public.stock TO accountants;
-- This has no replica identity, but an index that can be one.
CREATE TABLE public.tokens (token text NOT NULL, uses integer);
CREATE UNIQUE INDEX tokens_token ON public.tokens (token);
INSERT INTO public.tokens VALUES ('a', 0), ('b', 0);

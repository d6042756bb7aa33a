-- What only a rehearsal finds. It runs as rdsadmin in app.
-- The new hosts have another version of this extension, with other tables.
CREATE SCHEMA partman;
CREATE EXTENSION pg_partman SCHEMA partman;
CREATE TABLE odd.samples (id integer PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE odd.samples_template (LIKE odd.samples INCLUDING ALL);
ALTER TABLE odd.samples OWNER TO app;
ALTER TABLE odd.samples_template OWNER TO app;
GRANT ALL ON SCHEMA partman TO app;
GRANT ALL ON ALL TABLES IN SCHEMA partman TO app;
CREATE EXTENSION pg_stat_statements SCHEMA public;
CREATE EXTENSION unaccent SCHEMA public;
-- Only the new version dumps this extension's sequence, for which the import has no privilege on the source.
CREATE EXTENSION postgis_topology;

SET ROLE app;
SELECT partman.create_parent('odd.samples', 'id', 'native', '10', p_premake := 1,
    p_template_table := 'odd.samples_template');
INSERT INTO odd.samples VALUES (1), (11);

-- Some of these columns have other names in the new version.
CREATE VIEW odd.slow_queries AS SELECT * FROM public.pg_stat_statements;

-- A subscription and a refresh run these functions with another search_path.
CREATE FUNCTION odd.strip_accents(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN unaccent($1); END';
CREATE TABLE odd.places (name text PRIMARY KEY, plain text GENERATED ALWAYS AS (odd.strip_accents(name)) STORED);
INSERT INTO odd.places VALUES ('Lund');
CREATE FUNCTION odd.count_stock() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM stock';
CREATE MATERIALIZED VIEW odd.stock_size AS SELECT odd.count_stock();

-- The stored values are those of the former function.
CREATE FUNCTION odd.add_tax(net integer) RETURNS integer IMMUTABLE RETURN net + 16;
CREATE TABLE odd.bills (id integer PRIMARY KEY, net integer,
    taxed integer GENERATED ALWAYS AS (odd.add_tax(net)) STORED);
INSERT INTO odd.bills VALUES (1, 100);
CREATE OR REPLACE FUNCTION odd.add_tax(net integer) RETURNS integer IMMUTABLE RETURN net + 19;

-- No sample row runs this function.
CREATE FUNCTION odd.fold_case(text) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS 'BEGIN RETURN unaccent($1); END';
CREATE TABLE odd.nicknames (name text PRIMARY KEY CHECK (odd.fold_case(name) <> ''));

-- The import's own statements fire this trigger on the source.
CREATE FUNCTION odd.audit_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM FROM stock; END';
RESET ROLE;
CREATE EVENT TRIGGER audit ON ddl_command_end WHEN TAG IN ('CREATE PUBLICATION') EXECUTE FUNCTION odd.audit_ddl();

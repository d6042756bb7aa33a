-- What pg_dumpall omits.
ALTER ROLE ALL SET timezone = 'Asia/Tokyo';
ALTER ROLE ALL SET search_path = "$user", public, "My, Tools";
ALTER ROLE ALL SET shop.motto = 'it''s = \ "all"';
GRANT pg_signal_backend TO pg_monitor;
COMMENT ON ROLE pg_monitor IS 'for the dashboards';
ALTER TABLESPACE pg_default SET (random_page_cost = 1.5);

CREATE SCHEMA "My, Tools";
GRANT USAGE ON SCHEMA "My, Tools" TO app;
CREATE EXTENSION unaccent SCHEMA "My, Tools";
CREATE EXTENSION pg_trgm;
SET search_path = public, "My, Tools";
SET ROLE app;

-- Functions that need a search path. No table of the rehearsal has a row that would call them.
CREATE TABLE people (id int, name text);
INSERT INTO people SELECT n, 'Zoë ' || n FROM generate_series(1, 500) n;
CREATE FUNCTION norm(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$BEGIN RETURN lower(unaccent($1)); END$$;
CREATE INDEX people_norm ON people (norm(name));

CREATE FUNCTION namesakes(text) RETURNS bigint LANGUAGE plpgsql STABLE AS $$BEGIN
  IF $1 IS NULL THEN RETURN 0; END IF;
  RETURN (SELECT count(*) FROM people WHERE name = $1);
END$$;
CREATE VIEW counted AS SELECT namesakes(name) FROM people;
CREATE MATERIALIZED VIEW summary AS SELECT * FROM counted;

CREATE TABLE words (word text) PARTITION BY HASH (word);
CREATE TABLE all_words PARTITION OF words FOR VALUES WITH (MODULUS 1, REMAINDER 0);
INSERT INTO words SELECT name FROM people;
CREATE FUNCTION resembles(text) RETURNS bool LANGUAGE plpgsql IMMUTABLE STRICT AS $$BEGIN RETURN $1 % 'Zoe'; END$$;
CREATE STATISTICS resemblance ON (resembles(word)) FROM all_words;

-- Functions that need none.
CREATE TABLE sound AS SELECT name FROM people;
CREATE FUNCTION qualified(text) RETURNS text LANGUAGE plpgsql IMMUTABLE
  AS $$BEGIN RETURN lower("My, Tools".unaccent($1)); /* not from people */ END$$;
CREATE FUNCTION pinned(text) RETURNS text LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT
  AS $$BEGIN RETURN norm($1); END$$;
CREATE INDEX ON sound (qualified(name), pinned(name));

-- 15.20 and 17.12 reject the indexes on char(n) of earlier releases.
CREATE TABLE codes (code char(5), other char(5), EXCLUDE (other WITH =));
INSERT INTO codes SELECT id, id FROM people;
CREATE INDEX "Codes" ON codes (code);
RESET ROLE;

-- Every release rejects this index, since its operator class withdraws deduplication in the same way.
CREATE FUNCTION equal_image(oid) RETURNS bool LANGUAGE sql RETURN true;
CREATE OPERATOR CLASS withdrawn FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 2 <=, OPERATOR 3 =, OPERATOR 4 >=,
  OPERATOR 5 >, FUNCTION 1 btint4cmp(int, int), FUNCTION 4 equal_image(oid);
CREATE TABLE numbers AS SELECT id FROM people;
CREATE INDEX numbers_withdrawn ON numbers (id withdrawn);
CREATE OR REPLACE FUNCTION equal_image(oid) RETURNS bool LANGUAGE sql RETURN false;

-- The sequence counts even the calls that are rolled back.
CREATE SEQUENCE fired;
CREATE FUNCTION count_event() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN PERFORM nextval('public.fired'); END$$;
CREATE EVENT TRIGGER counter ON ddl_command_start EXECUTE FUNCTION count_event();
ALTER EVENT TRIGGER counter ENABLE ALWAYS;

-- This database is analyzed after app, and the name of its table is not UTF-8.
CREATE DATABASE legacy TEMPLATE template0 ENCODING SQL_ASCII LOCALE 'C';
\connect legacy
SET client_encoding = SQL_ASCII;
SELECT format('CREATE TABLE %I AS SELECT generate_series(1, 40) AS legacy_column', E'caf\xe9') \gexec

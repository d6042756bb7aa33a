-- What changes answers, and is in no dump of a database. It runs as rdsadmin in app, after unrestorable.sql.
ALTER FUNCTION public.unaccent(text) IMMUTABLE SET search_path = public;
ALTER TEXT SEARCH CONFIGURATION french ALTER MAPPING FOR word WITH public.unaccent, simple;
ALTER TEXT SEARCH CONFIGURATION french DROP MAPPING FOR uint;
ALTER TEXT SEARCH DICTIONARY german_stem (stopwords);
REVOKE SELECT ON information_schema.routines FROM PUBLIC;
GRANT SELECT ON information_schema.routines TO report;
-- This one is only named.
UPDATE pg_cast SET castcontext = 'a' WHERE castsource = 'integer'::regtype AND casttarget = 'boolean'::regtype;

CREATE ROLE westerner ROLE app;
ALTER ROLE westerner SET timezone = 'America/Los_Angeles';
ALTER ROLE westerner IN DATABASE app SET shop.tenant = 'west';
SET timezone = 'America/Los_Angeles';
SET shop.tenant = 'west';
CREATE MATERIALIZED VIEW odd.opening AS SELECT to_timestamp(0)::date AS day, current_setting('shop.tenant', true);
ALTER MATERIALIZED VIEW odd.opening OWNER TO westerner;

SET ROLE app;
CREATE INDEX ON odd.places (public.unaccent(name));
CREATE FUNCTION public.find_words() RETURNS text LANGUAGE sql
    AS $$SELECT to_tsvector('french', U&'\00E9l\00E8ves 12') || to_tsvector('german', 'die das')$$;
CREATE FUNCTION public.list_routines() RETURNS boolean LANGUAGE sql
    AS 'SELECT EXISTS (TABLE information_schema.routines)';

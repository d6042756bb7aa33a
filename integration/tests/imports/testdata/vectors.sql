-- An IVFFlat index learns its lists from the rows that it finds, so one that is built before them misses neighbours.
CREATE EXTENSION IF NOT EXISTS vector SCHEMA public;
SET ROLE app;
CREATE TABLE public.documents (id integer PRIMARY KEY, v public.vector(32));
INSERT INTO public.documents
SELECT n, ARRAY(SELECT hashtext(n % 100 || '/' || d) / 2e9 + hashtext(n || ':' || d) / 6e9
    FROM generate_series(1, 32) d)
FROM generate_series(1, 2000) n;
CREATE INDEX documents_v ON public.documents USING ivfflat (v public.vector_cosine_ops) WITH (lists = 30);

-- The share of the nearest rows that the index finds. "+ 0" keeps the second search from using it.
CREATE FUNCTION public.measure_recall(searches integer) RETURNS numeric
LANGUAGE sql SET search_path = public SET enable_seqscan = off SET jit = off AS $$
SELECT count(*) / (10.0 * searches) FROM documents q, LATERAL (
    (SELECT id FROM documents ORDER BY v <=> q.v LIMIT 10) INTERSECT
    (SELECT id FROM documents ORDER BY (v <=> q.v) + 0 LIMIT 10)) found WHERE q.id <= searches $$;
CREATE FUNCTION public.has_good_recall() RETURNS boolean RETURN public.measure_recall(50) > 0.9;

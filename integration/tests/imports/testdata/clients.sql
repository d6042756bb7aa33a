-- The tables of the tests' writers, beside those of small.sql. The fixture has two of them.
SET ROLE app;
CREATE TABLE IF NOT EXISTS public.by_psql (id bigint PRIMARY KEY, at timestamptz NOT NULL DEFAULT clock_timestamp());
CREATE TABLE IF NOT EXISTS public.by_pgx (LIKE public.by_psql INCLUDING ALL);
CREATE TABLE public.pinned (id text PRIMARY KEY);

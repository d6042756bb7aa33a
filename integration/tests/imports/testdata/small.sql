-- One object of each kind that a switchover treats differently. It runs as rdsadmin in app.
SET ROLE app;
CREATE TABLE public.orders (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, changes integer NOT NULL DEFAULT 0);
INSERT INTO public.orders (changes) SELECT 0 FROM generate_series(1, 1000);
CREATE TABLE public.visits (page integer, hits integer);
INSERT INTO public.visits SELECT n % 50, 0 FROM generate_series(1, 100) n;
CREATE UNLOGGED TABLE public.sessions (id serial PRIMARY KEY);
INSERT INTO public.sessions SELECT FROM generate_series(1, 10);
SELECT lo_from_bytea(5001, 'a contract');

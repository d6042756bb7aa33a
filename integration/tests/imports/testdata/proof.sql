-- Tables that can come to differ, and sequences of each kind. It runs as rdsadmin in app.
SET ROLE app;
CREATE TABLE public.stock (id integer PRIMARY KEY, n integer);
INSERT INTO public.stock VALUES (7, 10);
CREATE MATERIALIZED VIEW public.totals AS SELECT sum(n) FROM public.stock;
CREATE TABLE public.events (id integer PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE public.events_rest PARTITION OF public.events DEFAULT;
CREATE FUNCTION public.gross(n integer) RETURNS integer IMMUTABLE RETURN n * 2;
CREATE TABLE public.prices (id integer PRIMARY KEY, label text, net integer,
    gross integer GENERATED ALWAYS AS (public.gross(net)) STORED);
INSERT INTO public.prices VALUES (1, 'old', 5);

CREATE SEQUENCE public.invoices;
CREATE SEQUENCE public.unowned;
CREATE SEQUENCE public.descending INCREMENT -2;
CREATE SEQUENCE public.tickets;
CREATE SEQUENCE public.digits;
CREATE DOMAIN public.ticket AS bigint DEFAULT nextval('public.tickets');
CREATE TABLE public.counted (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, small smallserial,
    unowned integer DEFAULT nextval('public.unowned'), descending bigint DEFAULT nextval('public.descending'),
    ticket public.ticket, digits numeric(3) DEFAULT nextval('public.digits'));
ALTER SEQUENCE public.counted_small_seq RESTART 32000;
CREATE TABLE public.marked (id serial PRIMARY KEY);
INSERT INTO public.marked VALUES (DEFAULT), (2147483647);

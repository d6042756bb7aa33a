-- The application's schema at each service.
CREATE TABLE orders (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
CREATE SCHEMA "Billing";
CREATE TYPE "Billing".state AS ENUM ('open');
CREATE SEQUENCE "Billing".numbers;
CREATE TABLE "Billing".invoices (id serial PRIMARY KEY, order_id integer REFERENCES orders, state "Billing".state);
CREATE VIEW billed AS SELECT order_id FROM "Billing".invoices;
CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM billed;
SELECT lo_from_bytea(5001, 'a contract');

-- Writes an order, tries a migration, and returns the number of orders.
WITH o AS (INSERT INTO orders DEFAULT VALUES RETURNING id) INSERT INTO "Billing".invoices (order_id) TABLE o;
REFRESH MATERIALIZED VIEW totals;
BEGIN;
CREATE SCHEMA reports CREATE TABLE monthly (id integer);
CREATE TABLE notes (order_id integer REFERENCES orders);
CREATE EXTENSION citext;
ALTER TABLE orders ADD note citext;
CREATE INDEX ON orders (note);
ALTER TYPE "Billing".state ADD VALUE 'paid';
GRANT SELECT ON orders TO PUBLIC;
SET LOCAL client_min_messages = error;
DROP TABLE "Billing".invoices CASCADE;
ROLLBACK;
SELECT count FROM totals WHERE count = nextval('"Billing".numbers') AND lo_get(5001) = 'a contract';

-- Removes what obstacles.sql has created.
DROP SCHEMA obstacles CASCADE;
DROP FOREIGN DATA WRAPPER obstacles CASCADE;
DROP EXTENSION timescaledb, homemade;
DROP ROLE forgotten, stranger;

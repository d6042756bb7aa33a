-- Names that the two versions quote differently. The psql variable keywords has those of the new version.
CREATE ROLE "json_table" ROLE report;
GRANT CONNECT ON DATABASE app TO "json_table";
SET ROLE app;
CREATE SCHEMA "system_user";
SELECT format('CREATE TABLE "system_user".keywords (%s, PRIMARY KEY ("json", "system_user"))',
    string_agg(format('"%s" text DEFAULT %1$L', word), ', ')) FROM unnest(:'keywords'::text[]) word \gexec
INSERT INTO "system_user".keywords DEFAULT VALUES;
-- Without quotes, the new version would read a function here.
ALTER TABLE "system_user".keywords ADD CHECK ("system_user" IS NOT NULL);
CREATE INDEX ON "system_user".keywords ("system_user", lower("json_value"));

CREATE TYPE "system_user"."json_scalar" AS ENUM ('a', 'b');
CREATE SEQUENCE "system_user"."json_query";
CREATE TABLE "system_user"."json" (
    "json_array" bigint PRIMARY KEY DEFAULT nextval('"system_user"."json_query"'),
    kind         "system_user"."json_scalar" DEFAULT 'a'
);
CREATE TABLE "system_user"."json_object" (LIKE "system_user"."json" INCLUDING DEFAULTS);
CREATE UNLOGGED TABLE "system_user"."merge_action" (LIKE "system_user"."json" INCLUDING ALL);
INSERT INTO "system_user"."json" DEFAULT VALUES;
INSERT INTO "system_user"."json_object" DEFAULT VALUES;
INSERT INTO "system_user"."merge_action" DEFAULT VALUES;
CREATE MATERIALIZED VIEW "system_user"."json_exists" AS
SELECT count("system_user") FROM "system_user".keywords, (SELECT) one;
GRANT USAGE ON SCHEMA "system_user" TO "json_table";
GRANT SELECT ON ALL TABLES IN SCHEMA "system_user" TO "json_table";

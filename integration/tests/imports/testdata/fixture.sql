-- Gives app what a superuser has created for the fixture, since at RDS the customer's roles would own it.
ALTER SERVER warehouse OWNER TO app;
ALTER SCHEMA checks OWNER TO app;
UPDATE cron.job SET username = 'app';
GRANT USAGE ON SCHEMA cron TO rds_superuser, app;
GRANT ALL ON ALL TABLES IN SCHEMA cron TO rds_superuser;
GRANT ALL ON ALL SEQUENCES IN SCHEMA cron TO rds_superuser;
GRANT ALL ON public.spatial_ref_sys TO rds_superuser;
-- Each role sees only its own jobs otherwise.
ALTER ROLE importer BYPASSRLS;
-- The tests log in with the same passwords on both sides.
ALTER ROLE analyst PASSWORD 'analyst-password';
ALTER ROLE auditor PASSWORD 'auditor-password';
ALTER ROLE cdc PASSWORD 'cdc-password';
SET password_encryption = md5;
ALTER ROLE legacy PASSWORD 'legacy-password';
GRANT CONNECT ON DATABASE app TO readers, legacy;
\connect swedish
ALTER SCHEMA checks OWNER TO app;

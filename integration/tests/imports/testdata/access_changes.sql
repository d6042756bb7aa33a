-- What changes on the source while the cluster follows. It needs rights.sql.
REVOKE CONNECT ON DATABASE app FROM PUBLIC, intern;
ALTER ROLE leaver NOLOGIN;
ALTER ROLE report IN DATABASE app SET timezone = 'Europe/Oslo';
ALTER ROLE report IN DATABASE app SET search_path = master, public;
ALTER ROLE report RESET statement_timeout;
GRANT CREATE ON DATABASE app TO report;
REVOKE accountants FROM report;

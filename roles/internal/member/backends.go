package member

// SelectBackends is SQL for the columns of pg_stat_activity that are cheap. The view searches all processes for the
// wait event of each one, so its time grows by the square of the sessions.
const SelectBackends = `SELECT pg_catalog.pg_stat_get_backend_pid(id) AS pid,
    pg_catalog.pg_stat_get_backend_dbid(id) AS datid, pg_catalog.pg_stat_get_backend_userid(id) AS usesysid,
    pg_catalog.pg_stat_get_backend_xact_start(id) AS xact_start,
    pg_catalog.pg_stat_get_backend_client_port(id) IS NOT NULL AND pg_catalog.pg_stat_get_backend_pid(id)
      OPERATOR(pg_catalog.<>) ALL (ARRAY(SELECT pid FROM pg_catalog.pg_stat_get_wal_senders())) AS is_client
  FROM pg_catalog.pg_stat_get_backend_idset() id`

package member

import "github.com/pgrun/pgrun/internal/hostcmd/importer"

// SelectBlocked is SQL for the names of the databases that an import has barred, on either of its sides.
const SelectBlocked = `ARRAY(SELECT datname FROM pg_catalog.pg_db_role_setting
  JOIN pg_catalog.pg_database ON oid OPERATOR(pg_catalog.=) setdatabase WHERE setrole OPERATOR(pg_catalog.=) 0
  AND 'application_name=` + importer.BlockMark + `' OPERATOR(pg_catalog.=) ANY (setconfig) ORDER BY 1)`

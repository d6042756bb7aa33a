// Package pgextension knows which packages provide PostgreSQL's common extensions.
package pgextension

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var languageName = regexp.MustCompile(`(?:^|_)(plpython3|plperl|pltcl)u?$`)

// PackageOf returns the Debian package of an extension or library, with %d for the version, or "" if it is unknown.
func PackageOf(name string) string {
	const sameName = `credcheck decoderbufs hll hypopg http ip4r mysql_fdw orafce pg_failover_slots pg_hint_plan
pg_qualstats pg_stat_kcache pg_wait_sampling pgaudit pglogical pgrouting pgtap plpgsql_check rum semver set_user tds_fdw
timescaledb wal2json`
	if slices.Contains(strings.Fields(sameName), name) {
		return "postgresql-%d-" + strings.ReplaceAll(name, "_", "-")
	}
	if strings.HasPrefix(name, "postgis") || strings.HasPrefix(name, "address_standardizer") {
		return "postgresql-%d-postgis-3"
	}
	if language := languageName.FindStringSubmatch(name); language != nil {
		return "postgresql-" + language[1] + "-%d"
	}
	return map[string]string{
		"vector": "postgresql-%d-pgvector", "pg_cron": "postgresql-%d-cron", "pg_repack": "postgresql-%d-repack",
		"pg_partman": "postgresql-%d-partman", "pg_partman_bgw": "postgresql-%d-partman",
		"pg_squeeze": "postgresql-%d-squeeze",
	}[name]
}

//go:build integration

package imports

import (
	"regexp"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// startPlainMigration builds a cluster of one member, for sources that startPlainSource replaces.
func startPlainMigration(t *testing.T, name string) migration {
	t.Helper()
	m := startMigration(t, name, "former", "db1")
	m.source.superuser = "postgres"
	m.writeSecret(t, "app", appPassword)
	m.writeSecret(t, "importer", importerPassword)
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), threeMembers))
	m.RewriteInventory(t, ", db2: {}, db3: {}", "",
		"    db2: {ansible_host: 10.0.0.12}\n    db3: {ansible_host: 10.0.0.13}\n", "",
		"{wal_level: logical}", "{wal_level: logical, wal_retrieve_retry_interval: 200ms, timezone: UTC}")
	m.Site(t).Want(t, 0)
	return m
}

// startPlainSource replaces the source by an empty server that is no managed service. The role of the import is a
// superuser only where a rollback needs that.
func (m migration) startPlainSource(t *testing.T, major string) {
	t.Helper()
	harness.Exec(t, m.source.Host, "sh", "-ec", `bin=/usr/lib/postgresql/$0/bin
if systemctl is-active -q plain; then systemctl stop plain; fi
rm -rf /srv/plain && install -d -o postgres /srv/plain && cd /srv/plain
runuser -u postgres -- $bin/initdb --no-sync --locale=C.UTF-8 .
`+enableTLS+`printf '%s\n' 'local all all trust' 'host all all samenet scram-sha-256' >pg_hba.conf
printf '%s\n' "listen_addresses = '*'" 'wal_level = logical' 'fsync = off' 'wal_retrieve_retry_interval = 200ms' \
  'logging_collector = on' >>postgresql.conf
systemd-run --unit=plain --uid=postgres -p Type=notify -p KillMode=mixed -p KillSignal=SIGINT $bin/postgres -D $PWD`,
		major)
	_, err := fixturelab.RunSQL(t.Context(), m.source.Host, readScript(t, "plain"),
		"-v", "app="+appPassword, "-v", "importer="+importerPassword)
	harness.Must(t, err)
}

var acceptOption = regexp.MustCompile(`-e (accept=[\w.,:+%-]*\w)`)

// findAccept returns the option that a refusal offers.
func findAccept(t *testing.T, refused harness.Result) string {
	t.Helper()
	found := acceptOption.FindStringSubmatch(refused.Stdout + refused.Stderr)
	if found == nil {
		t.Fatalf("nothing can be accepted:\n%s", refused.Stdout+refused.Stderr)
	}
	return "--extra-vars=" + found[1]
}

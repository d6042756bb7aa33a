//go:build integration

package imports

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestImportSmall moves a few tables into a cluster of one member and back, without a superuser, while clients write.
func TestImportSmall(t *testing.T) {
	t.Parallel()
	m := startMigration(t, "import-small", "former", "db1")
	m.startSource17(t)
	m.describeSingle(t, harness.Binary(t))
	m.setHiddenSettings(t)
	m.Site(t).Want(t, 0)
	m.run(t, "import.yml", m.from(), keyless, "--check").Want(t, harness.ExitWouldChange)
	m.copyManyTables(t)
	m.source.load(t, "access_changes")
	m.run(t, "import-switchover.yml", consent).Want(t, harness.ExitRefused).
		WantMentions(t, "-e accept=wider-right:LOGIN+of+leaver,wider-right:membership+of+report+in+accountants")
	m.changeAccessInInventory(t)
	m.run(t, "import-switchover.yml", consent, harness.NoOutage).WantOutageRefused(t)
	m.run(t, "import-switchover.yml", "--check").Want(t, harness.ExitWouldChange)
	_, done := m.moveClients(t, "import-switchover.yml", m.source, m.leader(t), m.source)
	done.Show(t, "import-switchover-end")
	m.run(t, "import-undo.yml", consent, harness.NoOutage).WantOutageRefused(t)
	m.moveClients(t, "import-undo.yml", m.leader(t), m.source)
	m.source.wantNoLeftovers(t)
}

// copyManyTables imports enough small tables for pgrun's own copy, beside a large one for the subscription's. Rows that
// are written between the creation of the slot and pgrun's snapshot must arrive only once.
func (m migration) copyManyTables(t *testing.T) {
	m.createTables(t, 60, 10)
	m.source.run(t, "INSERT INTO bulk.t1 (filler) SELECT repeat('x', 100) FROM generate_series(1, 40000)")
	r := m.routes()
	r.clients = r.source // the cluster is not closed yet
	w := startWorkload(t, r)
	m.run(t, "import.yml", m.from(), keyless, harness.NoOutage).Want(t, 0)
	w.finish(t, "the copy", harness.SwitchoverGap, atSource)
	w.wantRows(t, m.source, m.leader(t))
	m.leader(t).wantAnswer(t, `SELECT srrelid::regclass FROM pg_subscription_rel
WHERE srsublsn IS NOT NULL AND srrelid::regclass::text ~ '^bulk'`, "bulk.t1")
	m.leader(t).wantAnswer(t, "SELECT (SELECT count(*) FROM bulk.t1), (SELECT count(*) FROM bulk.t60)", "40010|10")
}

// moveClients runs a switchover or a rollback under writes. It returns the answers, which must not change, and the run.
func (m migration) moveClients(
	t *testing.T, playbook string, from, to server, followers ...server,
) (answers, harness.Result) {
	t.Helper()
	sides := map[server]string{m.source: atSource, m.leader(t): atCluster}
	m.routes().write(t, changeUnreplicated+"UPDATE public.tokens SET uses = uses + 1")
	before := from.readAnswers(t).wantRights(t)
	w := startWorkload(t, m.routes())
	done := m.run(t, playbook, append(m.accepted, consent)...).Want(t, 0)
	t.Log(done.Stdout + done.Stderr)
	w.finish(t, playbook, maxOutage, sides[from], sides[to])
	w.wantRows(t, to, followers...)
	wantAnswers(t, before, to.readAnswers(t))
	return before, done
}

const sourceTimeZone = "timezone = 'America/New_York'"

// startSource17 starts a source with few tables. Unlike one of version 15, it can subscribe without a vendor's library.
func (m migration) startSource17(t *testing.T) {
	t.Helper()
	harness.Exec(t, m.source.Host, "sh", "-ec", `bin=/usr/lib/postgresql/17/bin
install -d -o postgres /srv/rds && cd /srv/rds
runuser -u postgres -- $bin/initdb --no-sync -U rdsadmin .
`+enableTLS+`printf '%s\n' 'local all rdsadmin trust' 'host all all samenet scram-sha-256' >pg_hba.conf
printf '%s\n' "listen_addresses = '*'" 'wal_level = logical' "$0" >>postgresql.conf
systemd-run --unit=rds --uid=postgres --property=Type=notify $bin/postgres -D $PWD`, sourceTimeZone)
	_, err := fixturelab.RunSQL(t.Context(), m.source.Host, readScript(t, "managed17"), "-U", "rdsadmin", "-d", "postgres",
		"-v", "app="+appPassword, "-v", "importer="+importerPassword)
	harness.Must(t, err)
	m.source.load(t, "small", "clients", "rights")
}

var rolePasswordFile = regexp.MustCompile(`!file secrets/role_(\w+)`)

// initFrom returns the inventory that a pgrun writes for three hosts, and writes the passwords that it leaves open.
func (m migration) initFrom(t *testing.T, binary, hosts string) (string, harness.Result) {
	t.Helper()
	path := filepath.Join(m.Dir, "imported.yml")
	uri := url.URL{Scheme: "postgresql", User: url.UserPassword("importer", importerPassword), Host: m.routes().source}
	p := harness.Prepare(t.Context(), t, "init", path, "--from", uri.String(), "--postgres-version", m.Postgres(),
		"--name", "shop", "--topology", "bare-minimum", "--hosts", hosts)
	p.Cmd.Path = binary
	done := p.Start(t).Wait(t).Want(t, 0)
	text := string(harness.ReadFile(t, path))
	for _, found := range rolePasswordFile.FindAllStringSubmatch(text, -1) {
		if found[1] != "importer" {
			m.writeSecret(t, "role_"+found[1], passwordOf(found[1]))
		}
	}
	return text, done
}

// describeSingle writes the inventory of init --from, reduced to one member.
func (m migration) describeSingle(t *testing.T, binary string) {
	t.Helper()
	h := m.Databases()[0]
	text, _ := m.initFrom(t, binary, fmt.Sprintf("%s,%s,%s", h.Address, h.Address.Next().Next(), h.Address.Prev()))
	variables, _, _ := strings.Cut(text, "\n  hosts:\n")
	harness.Must(t, m.Describe(t.Context(), binary, variables+fmt.Sprintf(`
  children:
    etcd: {hosts: {%[1]s: {ansible_host: %[2]s}}}
    postgres: {hosts: {%[1]s: {}}}
`, h.Name, h.Address)))
}

// setHiddenSettings gives the inventory the server's values of what rights.sql sets for the role of the import.
func (m migration) setHiddenSettings(t *testing.T) {
	t.Helper()
	text := regexp.MustCompile(`(?m)^ {8}idle_in_transaction_session_timeout: .*\n`).
		ReplaceAllString(string(harness.ReadFile(t, m.Inventory())), "")
	harness.WriteFile(t, m.Inventory(), text)
	m.RewriteInventory(t, "\n      parameters:\n", `
      parameters:
        timezone: America/New_York
        idle_in_transaction_session_timeout: 0
`)
}

// changeAccessInInventory keeps site.yml from reverting access_changes.sql.
func (m migration) changeAccessInInventory(t *testing.T) {
	t.Helper()
	m.RewriteInventory(t, "password: !file secrets/role_leaver", "nologin: true",
		"member_of: [accountants]", "member_of: []")
}

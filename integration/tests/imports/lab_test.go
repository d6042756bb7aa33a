//go:build integration

package imports

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	consent          = "--extra-vars=consent=shop"
	finish           = "--extra-vars=finish=true"
	keyless          = "--extra-vars=keyless=full,copy"
	appPassword      = "password-of-the-shop-7"
	importerPassword = `an importer's \ password 7`
)

// startOrResumeLab leaves a resumed lab running.
func startOrResumeLab(t *testing.T, config lab.Config) *harness.Cluster {
	t.Helper()
	dir := os.Getenv("PGRUN_RESUME")
	if dir == "" {
		return harness.StartLab(t, config)
	}
	config.Name, config.Dir = "test-"+config.Name, dir
	l, err := lab.Attach(t.Context(), config)
	harness.Must(t, err)
	return &harness.Cluster{Lab: l}
}

type step struct {
	name string
	do   func(*testing.T)
}

// runSteps stops at a step that ends early, since the next one needs its outcome.
func runSteps(t *testing.T, steps ...step) {
	for _, s := range steps {
		isComplete := false
		if !t.Run(s.name, func(t *testing.T) { s.do(t); isComplete = true }) && !isComplete {
			return
		}
	}
}

// migration is a lab with the cluster shop, the source on the host rds, and psql on the host app.
type migration struct {
	*harness.Cluster
	source server
	// accepted are further arguments of moveClients.
	accepted []string
}

func startMigration(t *testing.T, name, stage string, hosts ...string) migration {
	t.Helper()
	c := startOrResumeLab(t, lab.Config{Name: name, Extras: lab.Extras{Stage: stage}, Hosts: append(hosts, "rds", "app")})
	return migration{Cluster: c, source: server{c.Host("rds"), "rdsadmin"}}
}

// enableTLS is a shell command for a data directory.
const enableTLS = `runuser -u postgres -- openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
  -subj /CN=source -keyout server.key -out server.crt && echo 'ssl = on' >>postgresql.conf
`

// startSource starts the stand-in for RDS, with more lines for postgresql.conf.
func (m migration) startSource(t *testing.T, settings ...string) {
	t.Helper()
	dir := t.TempDir()
	harness.RunCommand(t, "testdata", "cc", "-shared", "-fPIC", "-nostdlib", "-o", dir+"/rdsutils.so", "rdsutils.c")
	harness.Must(t, os.Chmod(dir+"/rdsutils.so", 0o644))
	harness.Must(t, m.source.Copy(t.Context(), dir, "/usr/lib/postgresql/15/lib", "rdsutils.so"))
	harness.Exec(t, m.source.Host, "sh", "-ec", `bin=/usr/lib/postgresql/15/bin
install -d -o postgres /srv/rds && cd /srv/rds
runuser -u postgres -- $bin/initdb --no-sync -U rdsadmin .
`+enableTLS+`printf '%s\n' 'local all rdsadmin trust' 'host all rdsadmin all reject' 'host rdsadmin all all reject' \
  'host all all samenet md5' >pg_hba.conf
printf '%s\n' "listen_addresses = '*'" 'wal_level = logical' 'shared_preload_libraries = rdsutils' \
  'max_replication_slots = 20' 'max_wal_senders = 20' "$0" >>postgresql.conf
systemd-run --unit=rds --uid=postgres --property=Type=notify --property=Restart=always $bin/postgres -D $PWD`,
		strings.Join(settings, "\n"))
	_, err := fixturelab.RunSQL(t.Context(), m.source.Host, readScript(t, "rds"), "-U", "rdsadmin", "-d", "postgres",
		"-v", "app="+appPassword, "-v", "importer="+importerPassword)
	harness.Must(t, err)
}

const threeMembers = `all:
  vars:
    cluster: {name: shop}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {wal_level: logical}
      roles:
        - {name: app, password: !file secrets/app}
        - {name: importer, password: !file secrets/importer, replication: true,
           member_of: [app, pg_monitor, pg_signal_backend]}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
`

// buildSmall builds a source with few tables, and a cluster whose inventory has no database.
func (m migration) buildSmall(t *testing.T) {
	m.startSource(t, "max_locks_per_transaction = 256")
	m.source.load(t, "small", "clients")
	m.source.run(t, "REVOKE pg_read_all_data FROM rds_superuser")
	m.writeSecret(t, "app", appPassword)
	m.writeSecret(t, "importer", importerPassword)
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), threeMembers))
	m.Site(t).Want(t, 0)
}

func (m migration) writeSecret(t *testing.T, name, password string) {
	t.Helper()
	harness.WriteFile(t, filepath.Join(m.Dir, "secrets", name), password+"\n")
}

func (m migration) leader(t *testing.T) server {
	t.Helper()
	return server{m.Leader(t), "postgres"}
}

func (m migration) from() string {
	return "--extra-vars=from=postgresql://importer@" + m.source.Address.String()
}

func (m migration) args(playbook string, more ...string) []string {
	return append([]string{playbook, "-i", m.Inventory()}, more...)
}

// run has no timeout but the test's.
func (m migration) run(t *testing.T, playbook string, more ...string) harness.Result {
	t.Helper()
	r := harness.Start(t.Context(), t, m.args(playbook, more...)...).Wait(t)
	t.Logf("%s %s: exit %d after %.0f s", playbook, strings.Join(more, " "), r.Code, r.Took.Seconds())
	r.WantNoSecrets(t, map[string]string{"app": appPassword, "importer": importerPassword})
	return r
}

// wantExit is Want for a run that the test can do without.
func wantExit(t *testing.T, r harness.Result, code int) harness.Result {
	t.Helper()
	if r.Code != code {
		t.Errorf("exit %d, want %d:\n%s", r.Code, code, harness.Tail(r.Stdout+r.Stderr, 4000))
	}
	return r
}

func (m migration) wantNoChange(t *testing.T, playbook string, more ...string) {
	t.Helper()
	if changes := wantExit(t, m.run(t, playbook, append(more, "--output=json")...), 0).Changes(); len(changes) > 0 {
		t.Errorf("%s has changed:\n%s", playbook, strings.Join(changes, "\n"))
	}
}

func joinAddresses(port int, hosts ...*lab.Host) string {
	var addresses []string
	for _, h := range hosts {
		addresses = append(addresses, fmt.Sprintf("%s:%d", h.Address, port))
	}
	return strings.Join(addresses, ",")
}

// routes has the cluster's pooler, if there is one.
func (m migration) routes() routes {
	r := routes{psqlHost: m.Host("app"), password: appPassword, source: joinAddresses(5432, m.source.Host),
		members: joinAddresses(5432, m.Databases()...)}
	r.clients = r.members + "," + r.source
	if len(m.Balancers()) > 0 {
		r.clients = joinAddresses(6432, m.Balancers()...) + "," + r.source
	}
	return r
}

//go:build integration

package reports

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

type finding struct {
	Event, ID, State, Inventory, Reason string
	Seen                                []struct{ Text string }
}

// findings has all checks of an audit, by their IDs.
type findings map[string]finding

func runAudit(t *testing.T, c *harness.Cluster, code int, args ...string) findings {
	t.Helper()
	r := run(t, c, append([]string{"audit", "--output", "json"}, args...)...).Want(t, code)
	r.WantNoSecrets(t, c.Secrets(t))
	all := findings{}
	for line := range strings.Lines(r.Stdout) {
		var f finding
		if harness.Must(t, json.Unmarshal([]byte(line), &f)); f.Event == "check" {
			all[f.ID] = f
		}
	}
	return all
}

func (all findings) wantOpen(t *testing.T, ids string) {
	t.Helper()
	for id, f := range all {
		if f.State == "not checked" || (f.State == "open") != slices.Contains(strings.Fields(ids), id) {
			t.Errorf("%+v", f)
		}
	}
}

const (
	// openInLabs is what hardening cannot mend in a container with one disk.
	openInLabs = "1.4.4 4.8 6.7 watchdog "
	// openByDefault is what it mends, and opens again when it is turned off.
	openByDefault = "2.1 2.6 3.1.6 3.1.22 3.1.25 3.2 5.5 5.6 5.7 5.8 6.9 6.10 7.2 "

	plain, hardened = "    cluster:\n", "    cluster:\n      hardening: cis\n"
)

// TestHardening turns hardening on and off under a writing client. The poolers and exporters use the socket.
func TestHardening(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "hardening", Ready: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1 mon1"),
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	c.Site(t).Want(t, 0)
	runAudit(t, c, harness.ExitRefused).wantOpen(t, openInLabs+openByDefault+"4.10 restore-test")
	harness.AppSQL(t, c.Leader(t), `CREATE ROLE clerk CONNECTION LIMIT 1; CREATE TABLE ledger AS SELECT 1 AS n;
GRANT SELECT ON ledger TO clerk; CREATE ROLE stranger LOGIN CONNECTION LIMIT 1`)
	harness.SQL(t, c.Leader(t), "CREATE FUNCTION public.one() RETURNS int RETURN 1")

	switchHardening(t, c, "turned_on", plain, hardened).WantMentions(t, "in the database postgres from app, stranger.")
	run(t, c, "backup-verify.yml").Want(t, 0)
	runAudit(t, c, harness.ExitRefused).wantOpen(t, openInLabs)
	checkHardened(t, c, c.Leader(t))
	const access = "SET ROLE clerk; SELECT n, has_schema_privilege('stranger', 'public', 'USAGE') FROM ledger"
	if got := harness.AppSQL(t, c.Leader(t), access); got != "1|f" {
		t.Errorf("the clerk's row, and whether a stranger may use the schema: %s", got)
	}
	scenario.BackupAndRestore(t, c)
	rebooted := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == c.Leader(t) })[0]
	harness.Must(t, rebooted.Kill(t.Context()))
	harness.Must(t, c.Start(t.Context(), rebooted))
	awaitHealthy(t, c)
	for _, user := range []string{"pgbouncer", "pgrun_monitor"} {
		harness.Exec(t, rebooted, "runuser", "-u", user, "--", "psql", "-Xc", "SELECT 1", "postgres")
	}

	switchHardening(t, c, "turned_off", hardened, plain)
	runAudit(t, c, harness.ExitRefused).wantOpen(t, openInLabs+openByDefault)
	run(t, c, "backup.yml").Want(t, 0)
}

// switchHardening returns the result of --check.
func switchHardening(t *testing.T, c *harness.Cluster, table, from, to string) harness.Result {
	t.Helper()
	c.RewriteInventory(t, from, to)
	plan := c.Site(t, "--check").Want(t, harness.ExitWouldChange)
	w := c.StartWriting(t, table)
	c.Site(t).Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "hardening "+table, harness.SwitchoverNorm)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.CheckHealthy(t)
	return plan
}

// checkHardened tries what hardening forbids. pooler is a host with PgBouncer.
func checkHardened(t *testing.T, c *harness.Cluster, pooler *lab.Host) {
	t.Helper()
	leader := c.Leader(t)
	const oldTLS = "psql -w 'host=%s port=%d user=app sslmode=require ssl_max_protocol_version=TLSv1.2'"
	// The examples turn the client's address off.
	pooledName := fmt.Sprintf("PGPASSWORD=%s psql -h %s -p 6432 -U app -c 'SHOW application_name'", c.Secrets(t)["app"],
		pooler.Address)
	for script, want := range map[string]string{
		pooledName: "psql - " + leader.Address.String() + ":",
		"PGPASSWORD=" + c.Secrets(t)["app"] + " runuser -u admin -- psql -h localhost -U app -c 'SELECT 6 * 7 AS n'": " 42\n",
		"su - postgres -c umask":                                                "0077",
		"runuser -u nobody -- psql -w":                                          "Permission denied",
		"psql -w 'host=127.0.0.1 user=app sslmode=disable'":                     "no encryption",
		fmt.Sprintf(oldTLS, leader.Address, 5432):                               "protocol version",
		fmt.Sprintf(oldTLS, pooler.Address, 6432):                               "protocol version",
		`runuser -u postgres -- psql -c "CREATE ROLE weak PASSWORD 'abcdefgh'"`: "letters and nonletters",
		"runuser -u postgres -- psql -c 'CREATE TEMP TABLE audited ()'; sleep 1; grep audited /var/log/postgresql/*": "AUDIT",
	} {
		if got := harness.Exec(t, leader, "sh", "-c", "exec 2>&1; "+script+"; true"); !strings.Contains(got, want) {
			t.Errorf("%s: %s", script, got)
		}
	}
	wantNoPasswordLogged(t, c)
}

func wantNoPasswordLogged(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for _, h := range c.Databases() {
		// The pooler's login function has a verifier that no password matches.
		log := harness.Exec(t, h, "sh", "-c", "(cat /var/log/postgresql/*; journalctl) | sed 's/4096:AAAAAAAA//g'")
		secrets := c.Secrets(t)
		secrets["a verifier"] = "SCRAM-SHA-256$4096:"
		harness.Result{Stdout: log}.WantNoSecrets(t, secrets)
	}
}

func TestHardenedFromTheStart(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "hardened", Ready: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2")})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	c.RewriteInventory(t, plain, hardened)
	c.Site(t, "--check").Want(t, harness.ExitWouldChange)
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.StartClients(t).Connect(t).WantWriteFromAll(t)
	run(t, c, "exec", c.Leader(t).Name, "-b", "--become-user", "postgres", "-m", "postgresql_user", "-a",
		"name=by_task password=by-a-task-1 conn_limit=1").Want(t, 0)
	checkHardened(t, c, c.Host("lb1"))
	harness.Exec(t, c.Leader(t), "sh", "-c", "grep 'AUDIT.*ALTER ROLE.*app.*PASSWORD <REDACTED>' /var/log/postgresql/*")

	const left = openInLabs + "7.4 8.2 backups restore-test "
	found := runAudit(t, c, harness.ExitRefused)
	found.wantOpen(t, left)
	waivers := "{cluster: {audit_waivers: {" + strings.ReplaceAll(left, " ", ": only a lab, ") + "}}}"
	if f := runAudit(t, c, 0, "-e", waivers)["6.7"]; f.State != "waived" || f.Reason != "only a lab" {
		t.Errorf("%+v", f)
	}

	// The advice for 4.8 is followed, the user's own setting wins, and the forwarder can read the log.
	advice := filepath.Join(t.TempDir(), "advice.yml")
	harness.WriteFile(t, advice, found["4.8"].Inventory)
	c.Site(t, "-e", "@"+advice, "-e", "{postgres: {parameters: {log_statement: none}}, logging: {forward: localhost}}").
		Want(t, 0)
	runAudit(t, c, harness.ExitRefused).wantOpen(t, strings.Replace(left, "4.8", "3.1.6 3.1.25", 1))
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Host("db1").Exec(ctx, "sh", "-c",
			"ls -l /proc/$(systemctl show -P MainPID pgrun-logs)/fd | grep /var/log/postgresql/")
		return err
	})
	harness.AppSQL(t, c.Leader(t), "CREATE EXTENSION pgaudit")
	const off = "{cluster: {hardening: none}}"
	c.Site(t, "-e", off).Want(t, harness.ExitRefused).WantMentions(t, "DROP EXTENSION pgaudit")
	harness.AppSQL(t, c.Leader(t), "DROP EXTENSION pgaudit")
	c.Site(t, "-e", off, "--check").Want(t, harness.ExitWouldChange)
	checkSloppyHost(t, c)
}

func checkSloppyHost(t *testing.T, c *harness.Cluster) {
	harness.SQL(t, c.Leader(t), `SET password_encryption = md5; CREATE ROLE boss IN ROLE postgres
PASSWORD 'long-enough-1';
ALTER ROLE app SET pgaudit.log = none`)
	harness.Exec(t, c.Host("db2"), "sh", "-ec", `cd ~postgres; echo "export PGPASSWORD=$0" >.profile
echo "password=$0" >.pg_service.conf; echo 'SELECT 1' >.psql_history; echo "postgres:$0" | chpasswd
systemd-run -E PGPASSWORD=$0 sh -c 'sleep 600; true' postgresql://app:$0@localhost; systemctl disable patroni
chmod g+w /usr/share/postgresql/*/extension; chmod o+r */*/pg_hba.conf
printf 'local all all trust\nhost all postgres 10.0.0.0/8 md5\n' | tee -a */*/pg_hba.conf`, c.Secrets(t)["app"])
	found := runAudit(t, c, harness.ExitRefused, "-e", "{patroni: {restapi_password: "+c.Secrets(t)["restapi"]+"}}")
	const open = "1.3 1.6 1.7 2.2 2.3 2.4 2.5 3.2 4.1 4.3 5.1 5.3 5.4 5.5 5.8 5.9 5.11 5.12 plain-secrets"
	for id := range strings.FieldsSeq(open) {
		if found[id].State != "open" {
			t.Errorf("%s: %+v", id, found[id])
		}
	}
}

// The database is the fixture, with a subscription and roles that pgrun does not manage.
func TestHardenedMajorUpgrade(t *testing.T) {
	t.Parallel()
	s := upgradelab.NewSubscriber(t, "hardened-major", "db1", "db2")
	s.SetVersion(t, s.To)
	const on = "{cluster: {hardening: cis}}"
	s.Site(t, "-e", on, "-e", "{cluster: {postgres_version: "+s.From+"}}").Want(t, 0)
	s.Run(t, "-e", on).Want(t, 0)
	s.CheckIntegrity(t, s.Databases()...)
	fixturelab.WantAnswerOnEach(t, s.Databases(), "app", `SELECT current_setting('server_version_num')::int / 10000,
  setting FROM pg_settings WHERE name = 'pgaudit.log'`, s.To+"|ddl,role")
	wantNoPasswordLogged(t, s.Cluster)
}

//go:build integration

package clones

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// pair is the cluster orders, on db1, and its clone staging.
type pair struct {
	*harness.Cluster
	source  *lab.Host
	staging *harness.Cluster
}

func startPair(t *testing.T, config lab.Config, inventory string) pair {
	c := harness.StartLab(t, config)
	text := harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, inventory))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	harness.Must(t, os.Mkdir(c.Dir+"/staging", 0o700))
	harness.Run(t, "init", c.Dir+"/staging/starter.yml").Want(t, 0)
	side := *c.Lab
	side.Hosts = c.Databases()[1:]
	return pair{c, c.Host("db1"), &harness.Cluster{Lab: &side}}
}

func (p pair) cloneArgs(more ...string) []string {
	return append([]string{"clone.yml", "-i", p.Inventory(), "-e", "from=orders"}, more...)
}

func (p pair) runClone(t *testing.T, more ...string) harness.Result {
	return harness.Run(t, p.cloneArgs(more...)...)
}

func (p pair) archiveWAL(t *testing.T) {
	segment := harness.SwitchWAL(t, p.source)
	harness.AwaitAnswer(t, p.source, "app", "SELECT last_archived_wal >= '"+segment+"' FROM pg_stat_archiver", "t")
}

// TestClone clones and refreshes a cluster that has all that could tie a copy to it. A job writes to it every second.
func TestClone(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "db2", "db3", "backup1"}
	p := startPair(t, lab.Config{Name: "clone", Ready: true, Hosts: hosts}, "clone.yml")
	p.Site(t).Want(t, 0)
	p.loadSource(t)
	files := listChecksums(t, p.Host("backup1"), "/var/lib/pgbackrest", "/etc/pgbackrest")
	t.Run("bad input", p.refuseBadInput)
	if !t.Run("latest", p.cloneLatest) {
		return
	}
	t.Run("turned on by hand", p.turnOn)
	t.Run("refreshed to a time", p.refreshToTime)
	checkOnlyWALAdded(t, files, listChecksums(t, p.Host("backup1"), "/var/lib/pgbackrest", "/etc/pgbackrest"))
	harness.Run(t, "backup-verify.yml", "-i", p.Inventory(), "-l", "staging").Want(t, 0)
	harness.Run(t, "status", "-i", p.Inventory()).Want(t, 0)
}

func (p pair) loadSource(t *testing.T) {
	harness.SQL(t, p.source, "CREATE TABLE feed (n int); CREATE PUBLICATION feed FOR TABLE feed")
	harness.SQL(t, p.source, "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
	for _, statement := range []string{
		"CREATE TABLE feed (n int)",
		"CREATE SUBSCRIPTION feed CONNECTION 'dbname=postgres' PUBLICATION feed WITH (create_slot = false)",
		"CREATE TABLE kept TABLESPACE cold AS SELECT generate_series(1, 1000) n",
		"CREATE TABLE unbundled AS SELECT gen_random_uuid() FROM generate_series(1, 300000)",
		"CREATE ROLE analyst LOGIN PASSWORD 'only for production'",
		"ALTER SYSTEM SET deadlock_timeout = '7s'",
		"CREATE EXTENSION pg_cron; CREATE TABLE ticks (cluster text)",
		"SELECT cron.schedule('1 seconds', $$INSERT INTO ticks SELECT current_setting('cluster_name')$$)",
	} {
		harness.AppSQL(t, p.source, statement)
	}
	harness.Run(t, "backup.yml", "-i", p.Inventory(), "-l", "orders").Want(t, 0)
	harness.AppSQL(t, p.source, "INSERT INTO kept VALUES (1001)")
	harness.AppSQL(t, p.source, "BEGIN; INSERT INTO kept VALUES (0); PREPARE TRANSACTION 'open'")
	p.archiveWAL(t)
}

func (p pair) refuseBadInput(t *testing.T) {
	for want, args := range map[string][]string{
		"a copy of itself":       {"-l", "orders"},
		"no cluster":             {"-e", "from=order"},
		"without --limit":        {"-l", "db2"},
		"without --local":        {"--local", "--as", "db2"},
		"is not the name of the": {"-e", "consent=orders"},
	} {
		p.runClone(t, append(args, "--check")...).Want(t, harness.ExitBadInput).WantOutput(t, want)
	}
	older := t.TempDir() + "/older.yml"
	harness.WriteFile(t, older, `all: {hosts: {"db[2:3]": {cluster: {postgres_version: 16}}}}`)
	p.runClone(t, "-i", older, "--check").Want(t, harness.ExitBadInput).WantOutput(t, "its own major version")
	harness.Run(t, "clone.yml", "-i", p.Inventory(), "-e", "from=staging", "-e", "consent=orders").
		Want(t, harness.ExitRefused).WantOutput(t, "orders is neither empty nor a clone")
	p.runClone(t, "--check").Want(t, harness.ExitWouldChange).WantOutput(t, "staging gets the data of orders")
}

func (p pair) cloneLatest(t *testing.T) {
	r := p.runClone(t).Want(t, 0).WantOutput(t, "analyst")
	t.Logf("cloned in %s:\n%s", r.Took, r.Stdout)
	p.Site(t).WantUnchanged(t, 5)
	p.checkClone(t, "1001")
	leader := p.staging.Leader(t)
	for secret, works := range map[string]bool{"app": false, "stagingapp": true} {
		password, err := p.Secret(secret)
		harness.Must(t, err)
		_, err = leader.Exec(t.Context(), "env", "PGPASSWORD="+password, "psql", "-XwU", "app", "-h",
			leader.Address.String(), "-c", "SELECT")
		if works != (err == nil) {
			t.Errorf("login with the password %s: %v", secret, err)
		}
	}
}

func (p pair) checkClone(t *testing.T, rows string) {
	for _, h := range p.staging.Hosts {
		for _, x := range [][2]string{
			{"SELECT count(*) FROM kept", rows},
			{"SELECT string_agg(DISTINCT cluster, ',') FROM ticks", "orders"},
			{"SELECT active FROM cron.job", "f"},
			{"SELECT subenabled, subslotname FROM pg_subscription", "f|"},
			{"SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'analyst'", "t"},
			{"SELECT current_setting('max_connections'), current_setting('deadlock_timeout')", "50|1s"},
		} {
			harness.AwaitAnswer(t, h, "app", x[0], x[1])
		}
		checkNothingLeft(t, h)
	}
}

// turnOn follows the manual.
func (p pair) turnOn(t *testing.T) {
	leader := p.staging.Leader(t)
	harness.AppSQL(t, leader, harness.FindSQL(t, "clones.md", "SELECT cron.alter_job"))
	harness.AwaitAnswer(t, leader, "app", "SELECT count(*) > 0 FROM ticks WHERE cluster = 'staging'", "t")
	harness.AppSQL(t, leader, harness.FindSQL(t, "clones.md", "ALTER SUBSCRIPTION feed SET"))
	harness.AwaitAnswer(t, leader, "app", "SELECT subenabled FROM pg_subscription", "t")
}

func (p pair) refreshToTime(t *testing.T) {
	harness.AppSQL(t, p.source, "INSERT INTO kept VALUES (1002)")
	moment := harness.TimeTarget(time.Now())
	harness.AppSQL(t, p.source, "DELETE FROM kept")
	p.archiveWAL(t)
	p.runClone(t, "-e", moment).Want(t, harness.ExitRefused).WantOutput(t, "-e consent=staging")
	k := &harness.Killer{Hit: map[string]bool{}, MaxKills: 2, Only: "ends", Plays: []string{"the others follow"}}
	k.RunUntilDone(t, p.Cluster, p.cloneArgs("-e", moment, "-e", "consent=staging")...).Want(t, 0)
	p.checkClone(t, "1002")
}

// checkNothingLeft checks that a host has neither old data nor access to the source.
func checkNothingLeft(t *testing.T, h *lab.Host) {
	t.Helper()
	left := harness.Exec(t, h, "find", "/run", "/srv", "/var/lib/postgresql", "-ignore_readdir_race", "-maxdepth", "3",
		"-name", "pgrun-clone*", "-o", "-name", "*.restored*", "-o", "-name", "*.before-*")
	if left != "" {
		t.Errorf("%s still has %s", h.Name, left)
	}
}

// listChecksums leaves out the metrics, which an hourly timer of the source writes.
func listChecksums(t *testing.T, h *lab.Host, dirs ...string) []string {
	const expression = "-type f ! -name *.tmp ! -name *.prom -exec sha256sum {} +"
	argv := slices.Concat([]string{"find"}, dirs, strings.Fields(expression))
	return strings.Split(harness.Exec(t, h, argv...), "\n")
}

// checkOnlyWALAdded allows for the source's own WAL, which is on its first timeline.
func checkOnlyWALAdded(t *testing.T, before, after []string) {
	t.Helper()
	for _, file := range before {
		if !slices.Contains(after, file) {
			t.Errorf("changed or removed: %s", file)
		}
	}
	ownWAL := regexp.MustCompile(`/archive/orders/\d+-1/00000001`)
	for _, file := range after {
		if !slices.Contains(before, file) && !ownWAL.MatchString(file) {
			t.Errorf("added: %s", file)
		}
	}
	t.Logf("the source had %d files, and has %d", len(before), len(after))
}

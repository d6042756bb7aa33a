//go:build integration

package lifecycle

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// downLab is a cluster that is stopped or destroyed.
type downLab struct{ *harness.Cluster }

func startDownLab(t *testing.T, name, inventory string, hosts ...string) downLab {
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: hosts})
	text := harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, inventory))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	return downLab{c}
}

func (c downLab) args(line string) []string { return append(strings.Fields(line), "-i", c.Inventory()) }

func (c downLab) run(t *testing.T, code int, line string) harness.Result {
	t.Helper()
	r := harness.Run(t, c.args(line)...)
	t.Logf("%s: exit %d after %.0f s\n%s", line, r.Code, r.Took.Seconds(), harness.Tail(r.Stdout+r.Stderr, 5000))
	return r.Want(t, code)
}

// runUnchanged runs a command that must change nothing.
func (c downLab) runUnchanged(t *testing.T, code int, line string) harness.Result {
	t.Helper()
	r := harness.Run(t, c.args(line+" --output json")...).Want(t, code)
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("%s changed %q", line, changes)
	}
	return r
}

// killAt kills a playbook once at each of the points.
func (c downLab) killAt(t *testing.T, line string, points ...string) {
	t.Helper()
	for _, point := range points {
		k := harness.Killer{Hit: map[string]bool{}, Only: point}
		if r, at := k.Run(t, true, c.args(line)...); at == "" {
			t.Fatalf("%s exited with %d before %q\n%s%s", line, r.Code, point, harness.Tail(r.Stdout, 4000), r.Stderr)
		}
		c.AwaitUnlocked(t)
	}
}

// listActive returns the active services and timers of pgrun's roles.
func (c downLab) listActive(t *testing.T) (units []string) {
	for _, h := range c.Hosts {
		for line := range strings.Lines(harness.Exec(t, h, "systemctl", "list-units", "--plain", "--no-legend",
			"--state=active,activating", "pgrun-*.timer", "etcd*", "patroni*", "pgb*", "haproxy*", "keepalived*",
			"prometheus*.service")) {
			units = append(units, h.Name+" "+strings.Fields(line)[0])
		}
	}
	return units
}

func (c downLab) wantNothingActive(t *testing.T) {
	t.Helper()
	if units := c.listActive(t); len(units) > 0 {
		t.Errorf("active: %q", units)
	}
	for _, h := range c.Databases() {
		harness.Exec(t, h, "sh", "-c", "! grep -qsx postgres /proc/[0-9]*/comm")
	}
}

func wantRow(t *testing.T, h *lab.Host, query, want string) {
	t.Helper()
	if got := harness.SQL(t, h, query); got != want {
		t.Errorf("%s on %s: %q, want %q", query, h.Name, got, want)
	}
}

// convergeUnits stands in for the timer of an instance that configures itself.
const convergeUnits = `cd /etc/systemd/system
printf '[Service]\nExecStart=/bin/true\n' >pgrun-converge.service
printf '[Timer]\nOnActiveSec=30\n[Install]\nWantedBy=timers.target\n' >pgrun-converge.timer
systemctl enable --now pgrun-converge.timer`

func TestStopAndStart(t *testing.T) {
	t.Parallel()
	c := startDownLab(t, "stop", "lifecycle.yml", "db1", "db2", "db3", "lb1", "backup1")
	c.Site(t).Want(t, 0)
	harness.Exec(t, c.Host("db2"), "sh", "-c", convergeUnits)
	leader, active := c.Leader(t), c.listActive(t)
	harness.SQL(t, leader, "CREATE TABLE kept AS SELECT 1; CREATE UNLOGGED TABLE unlogged AS SELECT 2")
	wantAsBefore := func() {
		wantRow(t, leader, "SELECT (TABLE kept), (TABLE unlogged), left(pg_walfile_name(pg_current_wal_lsn()), 8)",
			"1|2|00000001")
		if now := c.listActive(t); !slices.Equal(now, active) {
			t.Errorf("active: %q, want %q", now, active)
		}
	}
	for _, line := range []string{"stop.yml -l db1,db2,db3", "stop.yml --local --as db1", "stop.yml -e force=yes",
		"start.yml -l db1", "start.yml --local --as db1"} {
		c.run(t, 4, line)
	}
	c.run(t, 7, "stop.yml --check").WantMentions(t, "patroni.service", "pgrun-converge.timer")
	for _, line := range []string{"stop.yml", destroyOrders} {
		c.runUnchanged(t, 6, line+" --max-outage 24h").WantMentions(t, "--max-outage allows")
	}
	wantAsBefore()

	c.run(t, 0, "stop.yml").WantOutput(t, "all WAL before that is archived")
	c.wantNothingActive(t)
	c.wantAllArchived(t, leader)
	c.runUnchanged(t, 0, "stop.yml")
	for _, h := range c.Hosts {
		harness.Must(t, h.Kill(t.Context()))
		harness.Must(t, c.Start(t.Context(), h))
	}
	c.run(t, 6, "status").WantMentions(t, "orders: stopped", "pgrun start.yml")
	for _, line := range []string{"site.yml", "site.yml -l lb1", "backup.yml", "resume.yml", "rolling-upgrade.yml"} {
		c.runUnchanged(t, 6, line).WantOutput(t, "pgrun start.yml")
	}
	c.run(t, 7, "start.yml --check")
	c.wantNothingActive(t)
	c.run(t, 0, "start.yml")
	wantAsBefore()
	c.runUnchanged(t, 0, "start.yml")
	c.runUnchanged(t, 0, "site.yml")

	c.killAt(t, "stop.yml", "record: stopping ends", "pause Patroni: pause", "stop the leader: stop",
		"stop etcd.service")
	c.run(t, 0, "stop.yml")
	c.killAt(t, "start.yml", "record: starting ends", "start the leader: service", "start PostgreSQL",
		"resume Patroni", "start poolers and balancers: ")
	c.run(t, 0, "start.yml")
	wantAsBefore()
	t.Run("start without a synchronous replica", c.startWithoutSyncReplica)
}

// wantAllArchived checks that the repository has the segment before the one that the shutdown checkpoint begins.
func (c downLab) wantAllArchived(t *testing.T, leader *lab.Host) {
	last := harness.Exec(t, leader, "sh", "-c", "/usr/lib/postgresql/17/bin/pg_controldata /var/lib/postgresql/17/orders"+
		" | sed -n 's/.*REDO WAL file: *//p'")
	number, err := strconv.ParseUint(last[16:], 16, 32)
	harness.Must(t, err)
	harness.Exec(t, c.Host("backup1"), "sh", "-c",
		fmt.Sprintf("ls /var/lib/pgbackrest/archive/orders/*/*/%s%08X-*", last[:16], number-1))
}

// startWithoutLeader loses the leader of a stopped cluster, and gets it back later.
func (c downLab) startWithoutLeader(t *testing.T) {
	leader := c.Leader(t)
	harness.SQL(t, leader, "SET synchronous_commit = off; CREATE TABLE last AS SELECT 3")
	c.run(t, 0, "stop.yml")
	harness.Must(t, leader.Kill(t.Context()))
	c.runUnchanged(t, 3, "destroy.yml -e consent=orders")
	c.runUnchanged(t, 6, "start.yml").WantOutput(t, "-e force=true")
	c.run(t, 0, "start.yml -e force=true").WantOutput(t, "accepted by -e force=true")
	harness.Must(t, c.Start(t.Context(), leader))
	c.run(t, 6, "status").WantMentions(t, "orders: unhealthy", "pgrun start.yml")
	c.run(t, 0, "start.yml")
	wantRow(t, c.Leader(t), "TABLE last", "3")
	wantRow(t, leader, "SELECT pg_is_in_recovery()", "t")
}

// startWithoutSyncReplica loses the leader for good, so it is the last step on its cluster.
func (c downLab) startWithoutSyncReplica(t *testing.T) {
	leader := c.Leader(t)
	replicas := slices.DeleteFunc(slices.Clone(c.Databases()), func(h *lab.Host) bool { return h == leader })
	for _, h := range replicas {
		harness.Exec(t, h, "systemctl", "stop", "patroni")
	}
	harness.AwaitAnswer(t, leader, "postgres", "SELECT current_setting('synchronous_standby_names') ~ 'db'", "f")
	harness.SQL(t, leader, "SET synchronous_commit = local; CREATE TABLE alone AS SELECT 4")
	c.run(t, 0, "stop.yml")
	harness.Must(t, leader.Kill(t.Context()))
	advice := "sudo patronictl -c /etc/patroni/config.yml failover --candidate " + replicas[0].Name + " --force"
	c.run(t, 2, "start.yml -e force=true").WantOutput(t, advice)
	harness.Exec(t, replicas[0], strings.Fields(advice)...)
	c.run(t, 0, "start.yml -e force=true")
	wantRow(t, replicas[0], "TABLE alone", "4")
}

//go:build integration

package cluster

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// drift is a change made outside pgrun, or a setting that was wrong from the start.
type drift struct {
	name string
	// do causes the drift. h is the leader, or a replica if replica is set.
	do      func(t *testing.T, c *harness.Cluster, h *lab.Host)
	replica bool
	vars    string // extra inventory variables of the database hosts
	code    int    // expected exit code
	fails   bool   // accept any exit code except 0
	output  string // expected in the JSON of a changed step, a warning or a failure
	// query returns the value in effect, which must equal want after the run.
	query func(t *testing.T, c *harness.Cluster, h *lab.Host) string
	want  string
	undo  func(t *testing.T, c *harness.Cluster, h *lab.Host)
}

// TestDrift makes manual changes to one cluster, and checks the services' effective configuration after each run.
func TestDrift(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "drift", Ready: true})
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	w := c.StartWriting(t, "drift")
	wrong := 0
	list := append(append(settingDrifts(), fileDrifts()...), inventoryChanges()...)
	for _, d := range list {
		t.Run(d.name, func(t *testing.T) {
			if !d.runCase(t, c) {
				wrong++
			}
		})
	}
	w.Finish(t, "drift and its repair", harness.SwitchoverGap)
	t.Logf("measured: %d kinds of drift and of changes, %d runs that exited with 0 while something was wrong", len(list),
		wrong)
}

// changedKeyEvent matches the events that list the inventory's changed keys, whatever the run then does about them.
var changedKeyEvent = regexp.MustCompile(`(?m)^\{"event":"change",.*$`)

// runCase returns false if the run exited with 0 although the drift remained.
func (d drift) runCase(t *testing.T, c *harness.Cluster) bool {
	h := c.Leader(t)
	if d.replica {
		h = findReplica(t, c)
	}
	if d.do != nil {
		d.do(t, c, h)
	}
	args := []string{}
	if d.vars != "" {
		args = []string{"-i", c.Overlay(t, d.vars)}
	}
	r := c.Site(t, args...)
	if r.Code != d.code && (!d.fails || r.Code == 0) {
		t.Errorf("exit %d, want %d\n%s\n%s", r.Code, d.code, harness.Tail(r.Stdout, 5000), harness.Tail(r.Stderr, 2000))
	}
	if !strings.Contains(changedKeyEvent.ReplaceAllString(r.Stdout, "")+r.Stderr, d.output) {
		t.Errorf("the output lacks %q\n%s", d.output, harness.Tail(r.Stdout, 5000))
	}
	live := d.query(t, c, h)
	truthful := r.Code != 0 || live == d.want
	if live != d.want {
		t.Errorf("runs with %q, want %q", live, d.want)
	}
	if r.Code == 0 {
		c.Site(t, args...).WantUnchanged(t, len(c.Hosts))
	}
	if d.undo != nil {
		d.undo(t, c, h)
	}
	if d.vars != "" {
		c.Site(t).Want(t, 0)
	}
	return truthful
}

func findReplica(t *testing.T, c *harness.Cluster) *lab.Host {
	t.Helper()
	leader := c.Leader(t)
	for _, h := range c.Databases() {
		if h.Name != leader.Name {
			return h
		}
	}
	t.Fatal("no replica")
	return nil
}

func showSetting(name string) func(*testing.T, *harness.Cluster, *lab.Host) string {
	return func(t *testing.T, _ *harness.Cluster, h *lab.Host) string { return harness.SQL(t, h, "show "+name) }
}

func alterSystem(statement string) func(*testing.T, *harness.Cluster, *lab.Host) {
	return func(t *testing.T, _ *harness.Cluster, h *lab.Host) {
		harness.SQL(t, h, "alter system "+statement)
		harness.SQL(t, h, "select pg_reload_conf()")
	}
}

func shellDrift(script string) func(*testing.T, *harness.Cluster, *lab.Host) {
	return func(t *testing.T, _ *harness.Cluster, h *lab.Host) { harness.Exec(t, h, "sh", "-c", script) }
}

func editConfig(args string) func(*testing.T, *harness.Cluster, *lab.Host) {
	return shellDrift("runuser -u postgres -- patronictl -c /etc/patroni/config.yml edit-config --force " + args)
}

const (
	dataDir    = "$(runuser -u postgres -- psql -XAtqc 'show data_directory')"
	lastLoad   = "runuser -u postgres -- psql -XAtqc 'select pg_conf_load_time()'"
	serverLoad = " && runuser -u postgres -- psql -XAtqc 'select pg_reload_conf()'"
)

// settingDrifts are changes that only pg_settings shows.
func settingDrifts() []drift {
	return []drift{
		{name: "ALTER SYSTEM of a setting of the inventory", do: alterSystem("set wal_compression = off"),
			output: "reverted: wal_compression", query: showSetting("wal_compression"), want: "lz4"},
		{name: "ALTER SYSTEM on a replica", replica: true, do: alterSystem("set effective_cache_size = '8MB'"),
			output: "reverted: effective_cache_size", query: showIfEqual("effective_cache_size", "8MB"),
			want: "other"},
		{name: "ALTER SYSTEM that endangers the data", do: alterSystem("set fsync = off"),
			output: "reverted: fsync = off", query: showSetting("fsync"), want: "on"},
		{name: "ALTER SYSTEM of another setting", do: alterSystem("set enable_seqscan = off"),
			output: "enable_seqscan = off in postgresql.auto.conf, which the inventory does not describe",
			query:  showSetting("enable_seqscan"), want: "off", undo: alterSystem("reset enable_seqscan")},
		{name: "ALTER SYSTEM, unmanaged: remove", do: alterSystem("set enable_seqscan = off"),
			vars:   "patroni: {unmanaged: remove}",
			output: "reverted: enable_seqscan = off", query: showSetting("enable_seqscan"), want: "on"},
		{name: "postgresql.conf by hand", replica: true, do: shellDrift("echo 'enable_seqscan = off' >> " + dataDir +
			"/postgresql.conf" + serverLoad),
			vars: "patroni: {unmanaged: remove}", output: "enable_seqscan = off in postgresql.conf",
			query: showSetting("enable_seqscan"), want: "on"},
		{name: "postgresql.conf by hand, a setting of the inventory", do: shellDrift("echo \"wal_compression = 'off'\" >> " +
			dataDir + "/postgresql.conf" + serverLoad),
			output: "wal_compression is off, and should be lz4", query: showSetting("wal_compression"), want: "lz4"},
		{name: "edit-config of a setting of the inventory", do: editConfig("-p wal_compression=off"),
			output: "differ: postgresql.parameters.wal_compression", query: showSetting("wal_compression"), want: "lz4"},
		{name: "edit-config of another setting", do: editConfig("-p autovacuum=off"),
			output: "the settings in etcd have postgresql.parameters.autovacuum", query: showSetting("autovacuum"), want: "off",
			undo: editConfig("-p autovacuum=null")},
	}
}

// showIfEqual returns a query that yields value if the setting has that value, and "other" if not.
func showIfEqual(name, value string) func(*testing.T, *harness.Cluster, *lab.Host) string {
	return func(t *testing.T, _ *harness.Cluster, h *lab.Host) string {
		if now := harness.SQL(t, h, "show "+name); now == value {
			return now
		}
		return "other"
	}
}

// fileDrifts are files that were edited and reloaded by hand, so the edits are in effect.
func fileDrifts() []drift {
	countTrustRules := func(t *testing.T, _ *harness.Cluster, h *lab.Host) string {
		return harness.SQL(t, h, "select count(*) from pg_hba_file_rules where auth_method = 'trust'")
	}
	loadedSince := func(t *testing.T, _ *harness.Cluster, h *lab.Host) string {
		return harness.SQL(t, h, "select (pg_stat_file('pg_hba.conf')).change < pg_conf_load_time()")
	}
	nofailover := func(t *testing.T, c *harness.Cluster, h *lab.Host) string {
		for _, m := range c.AwaitMembers(t, time.Minute) {
			if m.Name == h.Name && m.Tags["nofailover"] == true {
				return "nofailover"
			}
		}
		return ""
	}
	haproxyState := func(t *testing.T, c *harness.Cluster, _ *lab.Host) string {
		return harness.Exec(t, c.Balancers()[0], "sh", "-c",
			"pid=$(systemctl show -P MainPID haproxy); grep -c 'maxconn 99$' /etc/haproxy/haproxy.cfg; ps -o etimes= -p "+
				"$(pgrep -P $pid -n haproxy) | awk '{print ($1 < 60)}'")
	}
	return []drift{
		{name: "pg_hba.conf by hand", do: shellDrift("echo 'host all all 0.0.0.0/0 trust' >> " + dataDir + "/pg_hba.conf" +
			serverLoad),
			output: "pg_hba.conf differs from the inventory", query: countTrustRules, want: "0"},
		{name: "pg_hba.conf by hand, loaded and restored", do: shellDrift("f=" + dataDir + "/pg_hba.conf; cp -p $f " +
			"$f.before && echo 'host all all 0.0.0.0/0 trust' >> $f" +
			" && last=$(" + lastLoad + ") && runuser -u postgres -- psql -XAtqc 'select pg_reload_conf()' && while [ \"$(" +
			lastLoad + ")\" = \"$last\" ]; do :; done; mv $f.before $f"),
			output: "pg_hba.conf was changed after PostgreSQL last loaded it", query: loadedSince, want: "t"},
		{name: "config.yml by hand, and reloaded", replica: true,
			do: func(t *testing.T, c *harness.Cluster, h *lab.Host) {
				harness.Exec(t, h, "sh", "-c", "printf 'tags:\\n    nofailover: true\\n' >> /etc/patroni/config.yml && "+
					"systemctl reload patroni")
				awaitValue(t, "nofailover", func() string { return nofailover(t, c, h) })
			},
			output: "file /etc/patroni/config.yml", want: "",
			// etcd has the tag only after Patroni's next HA loop
			query: func(t *testing.T, c *harness.Cluster, h *lab.Host) string {
				awaitValue(t, "", func() string { return nofailover(t, c, h) })
				return ""
			}},
		{name: "haproxy.cfg by hand, and reloaded",
			do: func(t *testing.T, c *harness.Cluster, _ *lab.Host) {
				harness.Exec(t, c.Balancers()[0], "sh", "-c", "sed -i '0,/maxconn .*/s//maxconn 99/' /etc/haproxy/haproxy.cfg "+
					"&& systemctl reload haproxy")
			},
			output: "file /etc/haproxy/haproxy.cfg", query: haproxyState, want: "0\n1"},
	}
}

func awaitValue(t *testing.T, want string, query func() string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if got := query(); got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}

func inventoryChanges() []drift {
	return []drift{
		{name: "a setting is added to the inventory", vars: "postgres: {parameters: {work_mem: 24MB}}",
			output: "differ: postgresql.parameters.work_mem", query: showSetting("work_mem"), want: "24MB"},
		{name: "the setting is removed again", query: showSetting("work_mem"), want: "4MB"},
		{name: "an invalid value", vars: "postgres: {parameters: {maintenance_work_mem: 1PB}}", fails: true,
			output: "maintenance_work_mem", query: showIfEqual("maintenance_work_mem", "1PB"), want: "other"},
		{name: "another port", vars: "postgres: {port: 5433}", code: harness.ExitRefused,
			output: "listens on port 5432, but postgres.port is 5433", query: showSetting("port"), want: "5432"},
		{name: "a setting that needs a restart", vars: "postgres: {parameters: {shared_buffers: 160MB}}",
			output: "shared_buffers", query: showSetting("shared_buffers"), want: "160MB"},
		{name: "a paused cluster", vars: "postgres: {parameters: {work_mem: 24MB}}",
			do:     shellDrift("runuser -u postgres -- patronictl -c /etc/patroni/config.yml pause --wait"),
			output: "Patroni is paused", query: showSetting("work_mem"), want: "24MB",
			undo: shellDrift("runuser -u postgres -- patronictl -c /etc/patroni/config.yml resume --wait")},
	}
}

// listStartTimes returns when the unit last started on each database host, in microseconds since the boot of the
// machine that they share.
func listStartTimes(t *testing.T, c *harness.Cluster, unit string) map[string]string {
	t.Helper()
	times := map[string]string{}
	for _, h := range c.Databases() {
		times[h.Name] = harness.Exec(t, h, "systemctl", "show", "--property=ActiveEnterTimestampMonotonic", "--value", unit)
	}
	return times
}

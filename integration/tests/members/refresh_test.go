//go:build integration

package members

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
	"github.com/pgrun/pgrun/integration/manual"
)

// TestHardwareRefresh follows docs/hardware-refresh.md, which replaces every host of the example reference. One client
// writes through the poolers throughout, and one through HAProxy.
func TestHardwareRefresh(t *testing.T) {
	t.Parallel()
	const page = "hardware-refresh.md"
	old, successors := []string{"db1", "db2", "db3", "lb1", "lb2"}, []string{"db4", "db5", "db6", "lb3", "lb4"}
	c := harness.StartLab(t, lab.Config{Name: "refresh", Ready: true, Hosts: append(old, successors...)})
	user := &manualUser{Cluster: c, binDir: t.TempDir()}
	harness.Must(t, os.Symlink(harness.Binary(t), filepath.Join(user.binDir, "pgrun")))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	// With rto: norm, four balancers send six members about 130 health checks a second, each with a TLS handshake.
	// That is little for ten machines, but a third of the two cores that they share here.
	c.RewriteInventory(t, "rto: norm", "rto: safe")
	c.Site(t).Want(t, 0)
	harness.Run(t, "switchover.yml", "-i", c.Inventory(), "-e", "to=db1").Want(t, 0)
	fixturelab.MustRunSQL(t, c.Host("db1"), "app", `CREATE EXTENSION amcheck;
CREATE TABLE names AS SELECT md5(n::text) AS name FROM generate_series(1, 20000) n;
CREATE UNIQUE INDEX ON names (name)`)
	pooled, direct := harness.WriteTo(t, c.PrintedEndpoint(t), "pooled"), c.StartWriting(t, "direct")

	for _, task := range manual.Sections(page, string(harness.ReadFile(t, harness.RepoPath(t, "docs", page)))) {
		if task.Title == "Take them out of the inventory" {
			wantRemoved(t, c, old...)
		}
		user.followTask(t, task)
		pooled.AwaitWrites(t, 10*time.Second)
	}
	for _, name := range old {
		harness.Must(t, c.Host(name).Kill(t.Context()))
	}
	wantNoAddresses(t, c, successors, old)
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0) // the Patronis need etcd for it
	c.Site(t).WantUnchanged(t, len(successors))
	pooled.Finish(t, "hardware refresh, through the poolers", harness.SwitchoverNorm)
	direct.Finish(t, "hardware refresh, through HAProxy", harness.SwitchoverNorm)
	for _, name := range successors[:3] {
		harness.Exec(t, c.Host(name), "sh", "-c",
			"runuser -u postgres -- /usr/lib/postgresql/$POSTGRES/bin/pg_amcheck --heapallindexed -d app")
	}
}

// servicesInventory has balancers with Pacemaker, and hosts that keep backups and monitor.
func servicesInventory(balancers, backups string) string {
	group := func(names string) string {
		return "{hosts: {" + strings.ReplaceAll(names+" ", " ", ": {ansible_host: 10.0.0.1}, ") + "}}\n"
	}
	text, _, _ := strings.Cut(quorumInventory("db1", "db1"), "    balancers:")
	return strings.Replace(text, "cluster: {name: orders}", `cluster: {name: test-services}
    pgbackrest: {cipher_pass: !file secrets/backups}
    pgmonitor: {password: !file secrets/monitor}
    pacemaker: {secret: !file secrets/pacemaker, i_accept_split_brain: true, virtual_ips: [10.0.0.20]}`, 1) +
		"    balancers: " + group(balancers) + "    backup: " + group(backups) + "    monitor: " + group(backups)
}

// TestServiceHostsAreReplaced replaces the Pacemaker node with the virtual IP, and a host for backups and monitoring.
func TestServiceHostsAreReplaced(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "services", Ready: true,
		Hosts: []string{"db1", "lb1", "lb2", "lb3", "lb4", "backup1", "backup2"}})
	inventory := func(balancers, backups string) string {
		return c.Here(harness.PostponeBackups(servicesInventory(balancers, backups)))
	}
	remove := func(host string) harness.Result {
		return harness.Run(t, "remove-node.yml", "-i", c.Inventory(), "-e", "host="+host)
	}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory("lb1 lb2 lb3", "backup1")))
	c.Site(t).Want(t, 0)
	w := c.StartWriting(t, "services")
	remove("lb1").Want(t, harness.ExitRefused).WantOutput(t, "Pacemaker needs 3 balancers")
	remove("backup1").Want(t, harness.ExitRefused).WantOutput(t, "backup1 is the only backup host")
	harness.WriteFile(t, c.Inventory(), inventory("lb1 lb2 lb3 lb4", "backup1 backup2"))
	c.Site(t).Want(t, 0)

	var holder string
	var others []string
	for _, h := range c.Balancers() {
		if strings.Contains(harness.Exec(t, h, "ip", "-brief", "address"), c.Entry().String()+"/") {
			holder = h.Name
		} else {
			others = append(others, h.Name)
		}
	}
	out := remove(holder).Want(t, 0).WantOutput(t, "handed over").Stdout + remove("backup1").Want(t, 0).Stdout
	if strings.Contains(out, "[metrics-missing]") || strings.Contains(out, "[backup-missing]") {
		t.Errorf("the removals report false faults:\n%s", out)
	}
	harness.Exec(t, c.Host("backup1"), "systemctl", "restart", "pgbackrest")
	wantRemoved(t, c, holder, "backup1")
	harness.WriteFile(t, c.Inventory(), inventory(strings.Join(others, " "), "backup2"))
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-e", "consent=test-services").Want(t, 0)
	for _, name := range []string{holder, "backup1"} {
		harness.Must(t, c.Host(name).Kill(t.Context()))
	}
	wantNoAddresses(t, c, append(others, "db1", "backup2"), []string{holder, "backup1"})
	if nodes := harness.Exec(t, c.Host(others[0]), "cibadmin", "--query", "--scope", "nodes"); strings.Contains(nodes,
		holder) {
		t.Errorf("Pacemaker still has %s:\n%s", holder, nodes)
	}
	for _, playbook := range []string{"backup.yml", "backup-verify.yml", "status"} {
		harness.Run(t, playbook, "-i", c.Inventory()).Want(t, 0)
	}
	w.Finish(t, "replacement of a Pacemaker node", harness.SwitchoverNorm)
}

// wantRemoved checks that the hosts run no service of the cluster, and that status gives true advice about them.
func wantRemoved(t *testing.T, c *harness.Cluster, names ...string) {
	t.Helper()
	const services = "'patroni*' 'etcd*' 'haproxy*' 'pgbouncer*' 'keepalived*' 'pacemaker*' 'corosync*' 'pgrun-*.timer' " +
		"prometheus.service 'prometheus-*exporter.service'"
	for _, name := range names {
		live := harness.Exec(t, c.Host(name), "sh", "-c", "systemctl list-units --no-legend --state=active,activating "+
			services+"; systemctl list-unit-files --no-legend --state=enabled "+services+"; true")
		if live != "" {
			t.Errorf("%s still has:\n%s", name, live)
		}
	}
	status := harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, "take it out of the inventory")
	if strings.Count(status.Stdout, "site.yml") != 1 {
		t.Errorf("status advises site.yml alone, which refuses a removed host or brings it back:\n%s", status.Stdout)
	}
}

// wantNoAddresses checks that the configuration of the hosts does not name those that are gone.
func wantNoAddresses(t *testing.T, c *harness.Cluster, hosts, gone []string) {
	t.Helper()
	grep := "grep -rsFw"
	for _, name := range gone {
		grep += " -e " + c.Host(name).Address.String()
	}
	for _, name := range hosts {
		if found := harness.Exec(t, c.Host(name), "sh", "-c", grep+" /etc/patroni/config.yml /etc/haproxy /etc/keepalived "+
			"/etc/corosync /etc/pgbouncer /etc/pgbackrest /etc/prometheus; true"); found != "" {
			t.Errorf("%s has addresses that are gone:\n%s", name, found)
		}
	}
}

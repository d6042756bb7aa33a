//go:build integration

package settings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const reloadsInventory = `all:
  vars:
    ansible_user: admin
    cluster: {name: reloads, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups, processes: 1}
    pgmonitor:
      password: !file secrets/monitor
      scrape_interval: 40s
      node_port: 9100
      receivers: {mail: {to: [first@example.org], from: pgrun@example.org, server: "127.0.0.1:25"}}
    pgbouncer: {processes: 2, max_clients: 901}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    lb1: {ansible_host: 10.0.0.21}
    lb2: {ansible_host: 10.0.0.22}
    mon1: {ansible_host: 10.0.0.41}
  children:
    etcd: {hosts: {mon1: {}}}
    backup: {hosts: {mon1: {}}}
    monitor: {hosts: {mon1: {}}}
    poolers: {hosts: {db1: {}, db2: {}}}
    postgres:
      hosts: {db1: {}, db2: {}}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          parameters: {log_min_duration_statement: 5001, ssl_ciphers: HIGH}
          hba: [{type: hostssl, database: app, user: alice, address: 127.0.0.2/32, method: scram-sha-256}]
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts: {lb1: {}, lb2: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics, max_connections: 1000}
        keepalived: {virtual_ips: [10.0.0.20], virtual_router_id: 71}
        logging: {forward: "localhost:6601", ca_certificate: !file ca.crt}
`

// reloadCase takes a value of the inventory from first to good, and then to bad.
type reloadCase struct {
	role, unit, file, hosts string
	first, good, bad        string
	// damage is a sed script for the file, where pgrun's validation lets no bad value through.
	damage string
	quoted string
}

func listReloadCases() []reloadCase {
	return []reloadCase{
		{"haproxy", "haproxy", "/etc/haproxy/haproxy.cfg", "lb1 lb2",
			"max_connections: 1000", "max_connections: 1100", "max_connections: 9000", "", "Cannot raise FD limit"},
		{"patroni", "patroni", "/etc/patroni/config.yml", "db1 db2",
			"user: alice", "user: bob", "user: carol", "/carol/s/scram-sha-256/nonsense/", "invalid authentication method"},
		{"pgbouncer", "pgbouncer", "/etc/pgbouncer/pgbouncer.ini", "db1 db2",
			"max_clients: 901", "max_clients: 902", "max_clients: 903", "s/= 903/= nonsense/", "nonsense"},
		{"pgbackrest", "pgbackrest", "/etc/pgbackrest/pgbackrest.conf", "db1 db2 mon1",
			"processes: 1}", "processes: 2}", "processes: 2, port: 8439}", "s/server-port=8439/server-port=nonsense/",
			"nonsense"},
		{"pgmonitor", "prometheus", "/etc/prometheus/prometheus.yml", "mon1",
			"interval: 40s", "interval: 41s", "interval: 42s", "s/42s/nonsense/", "nonsense"},
		{"pgmonitor", "prometheus-alertmanager", "/etc/prometheus/alertmanager.yml", "mon1",
			"first@", "good@", "bad@", "s/to: bad@/nonsense: /", "nonsense"},
		{"pgmonitor", "prometheus-node-exporter", "/etc/systemd/system/prometheus-node-exporter.service.d/pgrun.conf",
			"lb1 lb2", "node_port: 9100", "node_port: 9101", "node_port: 1025", "", "permission denied"},
		{"logging", "pgrun-logs", "/etc/pgrun-logs.conf", "lb1 lb2",
			":6601", ":6602", ":6603", "s/6603.*/nonsense/", "error during parsing"},
		{"keepalived", "keepalived", "/etc/keepalived/keepalived.conf", "lb1 lb2",
			"_id: 71", "_id: 72", "_id: 73", "/^ *interface /{N;s/interface.*_id 73/interface nonsense/}", "nonsense"},
	}
}

// TestReloads has each service accept one change and reject another, under a writing client.
func TestReloads(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "reloads", Ready: true, Hosts: []string{"db1", "db2", "lb1", "lb2", "mon1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(reloadsInventory)))
	c.Site(t).Want(t, 0)
	for _, h := range c.Balancers() {
		harness.Exec(t, h, "sh", "-ec", "prlimit --nofile=16000:16000 --pid $(systemctl show -P MainPID haproxy)\n"+
			"echo 1026 > /proc/sys/net/ipv4/ip_unprivileged_port_start")
	}
	started, w := c.PostmasterStartTimes(t), c.StartWriting(t, "reloads")
	t.Run("accepted", func(t *testing.T) { acceptReloads(t, c) })
	for _, row := range listReloadCases() {
		t.Run(row.unit, func(t *testing.T) { row.reject(t, c) })
	}
	t.Run("cluster-wide", func(t *testing.T) { rejectCiphers(t, c) })
	w.Finish(t, "rejected reloads", 10*time.Second)
	if now := c.PostmasterStartTimes(t); fmt.Sprint(now) != fmt.Sprint(started) {
		t.Errorf("PostgreSQL was restarted: %v, then %v", started, now)
	}
	idle := c.Site(t).WantUnchanged(t, len(c.Hosts))
	for from, to := range map[string]string{"statement: 5001": "statement: 5002", "user: bob": "user: dave"} {
		c.RewriteInventory(t, from, to)
		took := c.Site(t).Want(t, 0).Took
		t.Logf("measured: %s with %q, %s without a change", took, to, idle.Took)
		harness.LogIfSlow(t, "one changed setting", took, 2*idle.Took)
	}
}

func acceptReloads(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t, "ssl_ciphers: HIGH", "ssl_ciphers: DEFAULT")
	for _, row := range listReloadCases() {
		c.RewriteInventory(t, row.first, row.good)
	}
	r := harness.Run(t, "site.yml", "-i", c.Inventory())
	t.Log(r.Stdout)
	if r.Want(t, 0).Mentions("neither confirmed") {
		t.Error("a reload was not confirmed")
	}
	for _, row := range listReloadCases() {
		r.WantMentions(t, "ed "+row.unit+".service")
	}
}

func (row reloadCase) reject(t *testing.T, c *harness.Cluster) {
	hosts, before := strings.Fields(row.hosts), map[string]string{}
	for _, name := range hosts {
		before[name] = harness.Exec(t, c.Host(name), "sha256sum", row.file)
		defer row.injectDamage(t, c.Host(name))()
	}
	c.RewriteInventory(t, row.good, row.bad)
	defer c.RewriteInventory(t, row.bad, row.good)
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--tags", row.role, "--limit", strings.Join(hosts, ","))
	t.Log(r.Stdout)
	for _, name := range hosts {
		h := c.Host(name)
		t.Log(harness.Exec(t, h, "journalctl", "--output=short-precise", "--lines=30", "--unit="+row.unit))
		if harness.Exec(t, h, "sha256sum", row.file) != before[name] {
			t.Errorf("%s has kept the rejected file", name)
		}
		if left := harness.Exec(t, h, "find", "/run/pgrun", "-name", "*.former"); strings.TrimSpace(left) != "" {
			t.Errorf("%s has kept %s", name, left)
		}
		harness.Exec(t, h, "systemctl", "is-active", row.unit)
	}
	r.Want(t, 2).WantMentions(t, row.quoted, "runs with its former configuration")
	if r.Mentions("did not help") || r.Mentions("was not reloaded, because") != (len(hosts) > 1) {
		t.Error("want one rollback, and the other hosts spared")
	}
}

// injectDamage has the unit damage a file with the bad value just before it reads the file.
func (row reloadCase) injectDamage(t *testing.T, h *lab.Host) (remove func()) {
	if row.damage == "" {
		return func() {}
	}
	dir := "/run/systemd/system/" + row.unit + ".service.d"
	// Any other file must keep its timestamps.
	script := fmt.Sprintf("sed '%[1]s' %[2]s | cmp -s - %[2]s || sed -i '%[1]s' %[2]s", row.damage, row.file)
	const dropIn = "[Service]\nExecStartPre=+/bin/sh /run/damage\nExecReload=\nExecReload=+/bin/sh /run/damage\n" +
		"ExecReload=/bin/kill -HUP $MAINPID"
	harness.Exec(t, h, "sh", "-ec", `mkdir -p "$0"; echo "$1" > "$0/zz.conf"; echo "$2" > /run/damage
systemctl daemon-reload`, dir, dropIn, script)
	return func() { harness.Exec(t, h, "sh", "-ec", `rm "$0/zz.conf"; systemctl daemon-reload`, dir) }
}

// rejectCiphers sets a value that only a running server checks.
func rejectCiphers(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t, "ssl_ciphers: DEFAULT", "ssl_ciphers: nonsense")
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--tags", "patroni")
	t.Log(r.Stdout)
	c.RewriteInventory(t, "ssl_ciphers: nonsense", "ssl_ciphers: DEFAULT")
	r.Want(t, 2).WantMentions(t, "could not set the", "rolled back the cluster-wide settings")
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "postgres", "SHOW ssl_ciphers", "DEFAULT")
	}
	c.Site(t, "--tags", "patroni").Want(t, 0)
}

package pgbouncer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func newInventory(section, server string) roletest.Cluster {
	return roletest.Cluster{
		Name: "orders",
		Registry: runner.Registry{
			{Name: "cluster", New: cluster.New},
			{Name: "pki", New: pki.New},
			{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster", "pki"}},
			{Name: "pgbouncer", Group: "poolers", New: pgbouncer.New, Reads: []string{"cluster", "pki", "postgres"}},
		},
		Hosts: []roletest.Host{
			{Name: "db1", Address: "10.0.0.11", Groups: []string{"postgres", "poolers"}, Sections: map[string]string{
				"cluster": "networks: [10.1.0.0/16]", "postgres": server, "pgbouncer": section,
			}},
			{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}},
		},
	}
}

func newMachine(version string) *fake.Host {
	h := fake.New()
	h.Say("", "journalctl")
	h.Put("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\n")
	h.Put("/etc/group", "root:x:0:\n")
	h.Offer(fake.Package{Name: "pgbouncer", Version: version, Files: map[string]string{"/var/lib/dpkg/info/pgbouncer.md5sums": version, "/etc/pgbouncer/pgbouncer.ini": "[pgbouncer]\n"}})
	h.SetUnit(modules.Unit{Name: "pgbouncer.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "disabled"})
	return h
}

func TestApply(t *testing.T) {
	c, h := newInventory("", "databases: [{name: a}, {name: b}, {name: gone, state: absent}]"), newMachine("1.24.1-1")
	steps, err := c.Apply(t, "db1", "pgbouncer", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "apply", steps.String())
	if steps, err = c.Apply(t, "db1", "pgbouncer", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

// A running pooler uses TLS after a reload, and loads a new certificate with another reload.
func TestTLS(t *testing.T) {
	c, h := newInventory("", ""), newMachine("1.24.1-1")
	if _, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		certificate, key, err := pki.NewAuthority("orders")
		if err != nil {
			t.Fatal(err)
		}
		h.Delete(pki.AuthorityPath) // the host was down while the CA was replaced
		c.Hosts[0].Sections["pki"] = fmt.Sprintf("{ca_certificate: %q, ca_key: %q}", certificate, key)
		h.ClearLog()
		steps, err := c.Apply(t, "db1", "pgbouncer", h, false)
		if log := h.Log(); err != nil || !strings.Contains(log, "job reload pgbouncer.service") || strings.Contains(log, "job restart") {
			t.Errorf("%v\n%s\n%s", err, steps, log)
		}
		if text := h.Content("/etc/pgbouncer/pgbouncer.ini"); !strings.Contains(text, "client_tls_cert_file = /etc/ssl/pgrun/pgbouncer.crt\n") {
			t.Errorf("the configuration:\n%s", text)
		}
		if steps, err = c.Apply(t, "db1", "pgbouncer", h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("once more: %v\n%s", err, steps)
		}
	}
}

// A reload does not change PgBouncer's port or address. Without a restart it would stay at the old one, and balancers
// would route to a closed port.
func TestAnotherPortNeedsARestart(t *testing.T) {
	for name, change := range map[string]func(db *roletest.Host){
		"port":    func(db *roletest.Host) { db.Sections["pgbouncer"] = "port: 6433" },
		"address": func(db *roletest.Host) { db.Address = "10.0.0.12" },
		"neither": func(db *roletest.Host) { db.Sections["pgbouncer"] = "max_clients: 100" },
	} {
		c, h := newInventory("", ""), newMachine("1.24.1-1")
		if _, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		change(&c.Hosts[0])
		if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil || strings.Contains(h.Log(), "job restart") {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
		restart := c.Action(t, "db1", "pgbouncer", "restart")
		if why, err := restart.Due(t.Context(), c.Observer(t, "db1", "pgbouncer", h)); err != nil || (why == "") != (name == "neither") {
			t.Errorf("%s: due because of %q, %v", name, why, err)
		}
		target, steps := c.Target(t, "db1", "pgbouncer", h, false)
		if err := restart.Do(t.Context(), target); err != nil {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
		if why, err := restart.Due(t.Context(), c.Observer(t, "db1", "pgbouncer", h)); err != nil || why != "" {
			t.Errorf("%s: still due because of %q, %v", name, why, err)
		}
	}
}

// Balancers keep routing to the old port until their own play runs.
func TestThePortStaysWhileBalancersRouteToIt(t *testing.T) {
	for name, x := range map[string]struct {
		section string
		stopped bool
		refused bool
	}{
		"the same port":             {section: "max_clients: 100"},
		"another port":              {section: "port: 6433", refused: true},
		"another port, not running": {section: "port: 6433", stopped: true},
	} {
		c, h := newInventory("", ""), newMachine("1.24.1-1")
		if _, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		if x.stopped {
			h.SetUnit(modules.Unit{Name: "pgbouncer.service", LoadState: "loaded", ActiveState: "inactive"})
		}
		c.Hosts[0].Sections["pgbouncer"] = x.section
		target, _ := c.Target(t, "db1", "pgbouncer", h, false)
		err := c.Action(t, "db1", "pgbouncer", "check").Do(t.Context(), target)
		if runner.IsRefused(err) != x.refused ||
			x.refused && !strings.Contains(err.Error(), "set pgbouncer.port back to 6432;") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOldVersionsAreRefused(t *testing.T) {
	_, err := newInventory("", "").Apply(t, "db1", "pgbouncer", newMachine("1.18.0-1+deb12u2"), false)
	if !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "PgBouncer on db1 is 1.18.0-1+deb12u2, but pgrun needs 1.21 or later") {
		t.Error(err)
	}
}

func TestValidate(t *testing.T) {
	for _, c := range []struct{ section, server, want string }{
		{"", "", ""},
		{"pool_mode: statement", "", "problem: pool_mode:"},
		{"databases: [{name: a, pool_mode: statement}]", "databases: [{name: a}]", "problem: databases[0].pool_mode:"},
		{"databases: [{name: wikki}]", "databases: [{name: wiki}]", "problem: databases[0].name:"},
		{"max_clients: 1", "", "problem: max_clients:"},
		{"port: 5432", "", "problem: port: 5432 is the port of PostgreSQL (postgres.port) on this host too"},
		{"pool_size: 85", "databases: [{name: a}, {name: b}]", ""},
		{"pool_size: 86", "databases: [{name: a}, {name: b}]", "problem: pool_size: 86 connections for each of 2 databases"},
		{"pool_size: 86", "{databases: [{name: a}, {name: b}], parameters: {max_connections: 300}}", ""},
		{"roles: [{name: a b, pool_mode: session}]", "", "problem: roles[0].name:"},
		{"roles: [{name: a}]", "", "problem: roles[0].pool_mode:"},
		{"pool_mode: transaction", "{databases: [{name: a}, {name: b}], parameters: {max_connections: 31}}",
			"problem: pool_size: postgres.parameters.max_connections is too low to give " +
				"a connection to each of 2 databases: raise it to 32 or more"},
		{"", "hba: [{user: +staff, address: 0.0.0.0/0, method: reject}]", "problem: : postgres.hba[0] rejects a group"},
		{"", "hba: [{user: +staff, address: 10.9.0.0/16}]", ""},
	} {
		got := strings.Join(newInventory(c.section, c.server).Validate(t, "db1", "pgbouncer").Lines(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q, %q: %q, want %q", c.section, c.server, got, c.want)
		}
	}
}

// The server sees only the pooler, so a client is refused there or nowhere.
func TestThePoolerAppliesTheServersRules(t *testing.T) {
	c, h := newInventory("", `hba:
- {database: a, user: other, address: 0.0.0.0/0, method: reject}
- {user: app, address: 10.9.0.0/16, method: cert, type: hostssl}
- {user: app, address: 10.9.0.0/16, method: ldap, options: {ldapserver: 10.0.0.9}}
- {user: +staff, address: 10.9.0.0/16}
- {user: 'one, two', address: 10.8.0.1}`), newMachine("1.24.1-1")
	if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	_, rules, _ := strings.Cut(h.Content("/etc/pgbouncer/pg_hba.conf"), "host all pgbouncer ::/0 reject\n")
	const want = `host a other 0.0.0.0/0 reject
hostssl all app 10.9.0.0/16 reject
host all app 10.9.0.0/16 reject
host all one,two 10.8.0.1/32 scram-sha-256
host all all 10.0.0.11/32 scram-sha-256
`
	if !strings.HasPrefix(rules, want) {
		t.Errorf("%s", rules)
	}
}

// Balancers route to the pooler if there is one.
func TestThePoolerIsTheServersEndpoint(t *testing.T) {
	view, _ := newInventory("port: 6000", "").View(t, "db1", "pgbouncer")
	if endpoint, ok := view.Host.Door(runner.DoorServer); !ok || endpoint.Port != 6000 {
		t.Errorf("%+v, %v", endpoint, ok)
	}
}

func TestUpgradeRestartsThePooler(t *testing.T) {
	c, h := newInventory("", ""), newMachine("1.24.1-1")
	if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	upgrade := c.Action(t, "db1", "pgbouncer", "upgrade")
	if why, err := upgrade.Due(t.Context(), c.Observer(t, "db1", "pgbouncer", h)); err != nil || why != "" {
		t.Errorf("due without a newer version: %q, %v", why, err)
	}
	h.Offer(fake.Package{Name: "pgbouncer", Version: "1.25.0-1", Files: map[string]string{"/var/lib/dpkg/info/pgbouncer.md5sums": "1.25"}})
	h.ClearLog()
	target, steps := c.Target(t, "db1", "pgbouncer", h, false)
	if err := upgrade.Do(t.Context(), target); err != nil || !strings.Contains(h.Log(), "job restart pgbouncer.service") {
		t.Errorf("%v\n%s\n%s", err, steps, h.Log())
	}
}

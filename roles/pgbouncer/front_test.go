package pgbouncer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	probes "github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/roletest"
)

// inFront is a cluster with poolers on its balancers.
func inFront(t *testing.T, section string) roletest.Cluster {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	shared := map[string]string{
		"cluster": "networks: [10.1.0.0/16]", "pgbouncer": section,
		"pki": fmt.Sprintf("{ca_certificate: %q, ca_key: %q, required: true, members: false}", certificate, key),
	}
	with := func(more map[string]string) map[string]string {
		for name, text := range shared {
			more[name] = text
		}
		return more
	}
	return roletest.Cluster{Name: "orders", Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}, Sections: with(map[string]string{"postgres": "databases: [{name: a}, {name: b}]"})},
		{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers", "poolers"}, Sections: with(map[string]string{"haproxy": "client_networks: [10.2.0.0/16]"})},
		{Name: "lb2", Address: "10.0.0.22", Groups: []string{"balancers", "poolers"}, Sections: with(map[string]string{"haproxy": "client_networks: [10.2.0.0/16]"})},
	}}
}

const password = "password: 0123456789abcdef"

func TestApplyInFront(t *testing.T) {
	c, h := inFront(t, password), newMachine("1.24.1-1")
	h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
	steps, err := c.Apply(t, "lb1", "pgbouncer", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "front", h.Content("/etc/pgbouncer/pgbouncer.ini")+h.Content("/etc/pgbouncer/pg_hba.conf"))
	if steps, err = c.Apply(t, "lb1", "pgbouncer", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

// PgBouncer doubles a quote, and takes a backslash as it is.
func TestThePoolersPasswordIsQuoted(t *testing.T) {
	c, h := inFront(t, `password: '0123456789ab\c"d'`), newMachine("1.24.1-1")
	h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
	if steps, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if got := h.Content("/etc/pgbouncer/userlist.txt"); !strings.Contains(got, `"pgbouncer" "0123456789ab\c""d"`) {
		t.Error(got)
	}
}

// Patroni reads the section on database hosts too: there, only the password matters.
func TestValidateOnDatabaseHosts(t *testing.T) {
	const few = "{hba: [{user: +staff, address: 10.1.0.0/16, method: reject}], parameters: {max_connections: 25}}"
	for name, c := range map[string]struct {
		poolers       bool
		section, want string
	}{
		"no poolers":           {false, "", ""},
		"poolers on balancers": {true, password, ""},
		"the balancers know it": {true, "",
			"problem: password: is missing: poolers on balancers log in to the leader with this password"},
	} {
		cluster := inFront(t, password)
		cluster.Hosts[0].Sections["postgres"], cluster.Hosts[0].Sections["pgbouncer"] = few, c.section
		if !c.poolers {
			cluster.Hosts[1].Groups, cluster.Hosts[2].Groups = []string{"balancers"}, []string{"balancers"}
		}
		got := strings.Join(cluster.Validate(t, "db1", "pgbouncer").Lines(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestValidateInFront(t *testing.T) {
	for _, c := range []struct {
		section string
		groups  []string
		want    string
	}{
		{password, nil, ""},
		{"", nil, "problem: password: is missing"},
		{password, []string{"poolers"}, "problem: : lb1 is in the group poolers, but neither in balancers nor in postgres"},
		// (200 - 22 - 2 * 8) / 2 databases / 2 poolers
		{"{" + password + ", pool_size: 41}", nil, "problem: pool_size: 41 connections for each of 2 databases"},
		{"{" + password + ", pool_size: 40}", nil, ""},
	} {
		cluster := inFront(t, c.section)
		if c.groups != nil {
			cluster.Hosts[1].Groups = c.groups
		}
		got := strings.Join(cluster.Validate(t, "lb1", "pgbouncer").Lines(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q, %v: %q, want %q", c.section, c.groups, got, c.want)
		}
	}
	plain := inFront(t, password)
	delete(plain.Hosts[1].Sections, "pki")
	if got := strings.Join(plain.Validate(t, "lb1", "pgbouncer").Lines(), "\n"); !strings.Contains(got,
		"that needs TLS, so add a pki section") {
		t.Error(got)
	}
	both := inFront(t, password)
	both.Hosts[0].Groups = append(both.Hosts[0].Groups, "poolers")
	if got := strings.Join(both.Validate(t, "lb1", "pgbouncer").Lines(), "\n"); !strings.Contains(got, "clients would go through two poolers") {
		t.Error(got)
	}
}

// pgrun resumes clients when the leader accepts writes; a timer does if pgrun does not.
func TestClientsWait(t *testing.T) {
	c, h := inFront(t, password), fake.New()
	h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", LoadState: "not-found", ActiveState: "inactive"})
	h.Answer(func(modules.Command) (string, error) {
		h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", LoadState: "loaded", ActiveState: "active"})
		return "", nil
	}, "systemd-run")
	h.Answer(func(modules.Command) (string, error) { return "", context.DeadlineExceeded }, // PgBouncer hangs
		"/usr/bin/pgrun", "__host", "pooler-pause")
	h.Say("", "systemctl")
	act := func(name string) string {
		t.Helper()
		h.ClearLog()
		action := c.Action(t, "lb1", "pgbouncer", name)
		target, steps := c.Target(t, "lb1", "pgbouncer", h, false)
		if err := action.Do(t.Context(), target); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, steps)
		}
		return h.Log()
	}
	log := act(platform.ActionHold)
	if armed, paused := strings.Index(log, "--on-active=30"), strings.Index(log, "pooler-pause"); armed < 0 ||
		paused < armed || strings.Contains(log, "exec systemctl kill") {
		t.Errorf("%s", log)
	}
	log = act(platform.ActionHold) // the run before this one died
	if resumed, paused := strings.Index(log, "exec systemctl kill"), strings.Index(log, "pooler-pause"); resumed < 0 ||
		paused < resumed {
		t.Errorf("%s", log)
	}
	release := c.Action(t, "lb1", "pgbouncer", platform.ActionRelease)
	if why, err := release.Due(t.Context(), c.Observer(t, "lb1", "pgbouncer", h)); err != nil || why == "" {
		t.Errorf("due: %q, %v", why, err)
	}
	h.Serve("GET", "http://10.0.0.11:8008/primary", 200, `{"state":"running","role":"primary"}`)
	h.Say("1\n# be_id be_name srv_id srv_name srv_addr srv_op_state\n3 writes 1 db1 10.0.0.11 2 0\n", "/usr/bin/pgrun")
	log = act(platform.ActionRelease)
	if told, on := strings.Index(log, "health up"), strings.Index(log, "--signal=USR2"); told < 0 || on < told || !strings.Contains(log, "job stop pgrun-release-clients.timer") {
		t.Errorf("%s", log)
	}
	act(platform.ActionHold)
	h.Answer(func(modules.Command) (string, error) { // the timer fires at the same moment
		h.SetUnit(modules.Unit{Name: timer, LoadState: "not-found", ActiveState: "inactive"})
		return "", nil
	}, "systemctl", "kill")
	h.OnJob(timer, func(string) error { return errors.New("not loaded") })
	act(platform.ActionRelease)
}

// A pause that somebody made by hand is not ended, neither by pgrun nor by its timer.
func TestAnotherPauseIsKept(t *testing.T) {
	c, h := inFront(t, password), fake.New()
	h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", LoadState: "not-found", ActiveState: "inactive"})
	h.Answer(func(modules.Command) (string, error) {
		h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", LoadState: "loaded", ActiveState: "active"})
		return "", nil
	}, "systemd-run")
	h.Answer(func(modules.Command) (string, error) {
		return "", fake.Exit(1, "ERROR:  already suspended/paused")
	}, "/usr/bin/pgrun", "__host", "pooler-pause")
	target, _ := c.Target(t, "lb1", "pgbouncer", h, false)
	err := c.Action(t, "lb1", "pgbouncer", platform.ActionHold).Do(t.Context(), target)
	if err == nil || !strings.Contains(err.Error(), "somebody else has paused this PgBouncer") || !strings.Contains(h.Log(), "job stop pgrun-release-clients.timer") {
		t.Errorf("%v\n%s", err, h.Log())
	}
	h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", LoadState: "not-found", ActiveState: "inactive"})
	h.Serve("GET", "http://10.0.0.11:8008/primary", 200, `{"state":"running","role":"primary"}`)
	h.Say("1\n# be_id be_name srv_id srv_name srv_addr srv_op_state\n3 writes 1 db1 10.0.0.11 2 0\n", "/usr/bin/pgrun")
	if err := c.Action(t, "lb1", "pgbouncer", platform.ActionRelease).Do(t.Context(), target); err != nil ||
		strings.Contains(h.Log(), "exec systemctl kill") {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

// The status explains how to end a manual pause. Of a pause by pgrun it says when it ends.
func TestStatusOfAPooler(t *testing.T) {
	c, h := inFront(t, password), newMachine("1.24.1-1")
	h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
	if steps, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	all, paused, name := "no", "0", "a"
	h.Answer(func(modules.Command) (string, error) {
		return "database,user,cl_active,cl_waiting\na,app,3,2\npgbouncer,postgres,1,0\n" +
			"key,value\nactive,yes\npaused," + all + "\nsuspended,no\n" +
			"name,host,paused\n" + name + ",10.0.0.21," + paused + "\nb,10.0.0.21,0\n", nil
	}, "/usr/lib/postgresql/17/bin/psql")
	look := func() string {
		s, err := c.Action(t, "lb1", "pgbouncer", "status").Show(t.Context(), c.Observer(t, "lb1", "pgbouncer", h))
		return fmt.Sprint(roletest.Facts(s), append(roletest.Causes(s), roletest.Faults(s)...), err)
	}
	if got := look(); got != "[{clients 5} {waiting 2} {version 1.24.1}] [] <nil>" {
		t.Error(got)
	}
	paused = "1"
	if got := look(); !strings.Contains(got, `somebody paused database "a" at PgBouncer`) ||
		!strings.Contains(got, `RESUME "a"`) {
		t.Error(got)
	}
	name = "x'; reboot; '"
	if got := look(); !strings.Contains(got, "-d pgbouncer` on lb1; then enter RESUME for that database") ||
		strings.Contains(got, "-c 'RESUME") {
		t.Errorf("a name that ends the quotes of a shell: %s", got)
	}
	all = "yes"
	if got := look(); !strings.Contains(got, "somebody paused PgBouncer") ||
		!strings.Contains(got, "systemctl kill --signal=USR2 pgbouncer.service") {
		t.Error(got)
	}
	h.SetUnit(modules.Unit{Name: timer, ActiveState: "active"})
	started, err := h.Unit(t.Context(), timer)
	if err != nil {
		t.Fatal(err)
	}
	until := started.Started.Add(30 * time.Second).UTC().Format(time.TimeOnly)
	if got := look(); strings.Contains(got, "somebody") || !strings.Contains(got, "until "+until+"Z at the latest") {
		t.Error(got)
	}
	all, paused = "no", "0" // the timer starts before the pause
	if got := look(); strings.Contains(got, "paused") {
		t.Error(got)
	}
}

func TestTheVirtualIPChecksThePoolers(t *testing.T) {
	c := inFront(t, password)
	listArgs := func() string {
		view, _ := c.View(t, "lb1", "keepalived")
		return strings.Join(probes.ListCheckArgs(view), " ")
	}
	for _, h := range c.Hosts[1:] {
		h.Sections["keepalived"] = "virtual_ips: [10.0.0.20/24]"
	}
	if got := listArgs(); got != "pooler=10.0.0.21:6432 other-pooler=10.0.0.22:6432,10.0.0.22:5000" {
		t.Error(got)
	}
	if c.Hosts[2].Groups = []string{"balancers"}; listArgs() != "" {
		t.Errorf("as the only pooler: %s", listArgs())
	}
}

package control

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// mixed has hosts of a cluster, and two that have nothing to do with it.
const mixed = `
all:
  vars: {cluster: {name: orders}}
  hosts:
    db1: {ansible_host: 10.0.0.1}
    db2: {ansible_host: 10.0.0.2}
    store: {ansible_host: 10.0.0.3}
    web1: {ansible_host: 10.0.0.4}
    web2: {ansible_host: 10.0.0.5}
  children:
    servers: {children: {here: {hosts: {db1: {}}}, there: {hosts: {db2: {}}}}}
    backup: {hosts: {store: {}}}
    websites: {hosts: {web1: {}, web2: {}}}
`

// builtIn marks a playbook as built-in, and gives one of its roles a group.
func builtIn(l *lab, limit string) func(*Options) {
	l.more = runner.Registry{{Name: "server", Group: "servers", New: func() runner.Role { return &server{l.self} }}}
	return func(o *Options) {
		o.Limit, o.Registry = limit, l.registry()
		for i := range o.Playbook.Plays {
			o.Playbook.Plays[i].BuiltIn = true
		}
	}
}

// A web server in the same inventory must not get a firewall because somebody runs site.yml.
func TestBuiltInPlaybooksLeaveOtherHostsAlone(t *testing.T) {
	for _, c := range []struct{ limit, hosts, told string }{
		{"", "db1 db2 store", "web1, web2"},
		{"db2", "db2", ""},
		{"db1,web2", "db1", "web2"},
	} {
		l := newLab(t)
		var warnings func() string
		plan, err := l.prepare(mixed, onePlay, func(o *Options) {
			builtIn(l, c.limit)(o)
			warnings = func() string {
				text := ""
				for _, w := range o.Problems.Warnings() {
					text += w.String() + "\n"
				}
				return text
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Hosts, " "); got != c.hosts {
			t.Errorf("%q: the run has %s, want %s", c.limit, got, c.hosts)
		}
		reported := warnings()
		if c.told == "" && reported != "" || !strings.Contains(reported, c.told) || strings.Count(reported, "\n") > 1 {
			t.Errorf("%q: warns %q, want %q", c.limit, reported, c.told)
		}
	}
}

func TestARunOfOtherHostsAlone(t *testing.T) {
	l := newLab(t)
	_, problems := l.run(mixed, onePlay, builtIn(l, "websites"))
	for _, part := range []string{"--limit: ", "web1, web2", "backup, monitor, servers", "your own playbook"} {
		if !strings.Contains(problems, part) {
			t.Errorf("no %q in %q", part, problems)
		}
	}
	none := strings.Split(mixed, "  children:")[0]
	if _, problems = l.run(none, onePlay, builtIn(l, "")); !strings.Contains(problems, "db1, db2, store, web1, web2") {
		t.Errorf("an inventory without groups: %s", problems)
	}
	plan, err := l.prepare(mixed, onePlay, func(o *Options) { o.Registry = l.registry() })
	if err != nil || len(plan.Hosts) != 5 {
		t.Errorf("a playbook of one's own: %v, %v", plan, err)
	}
}

// Roles do not wait for a host that built-in playbooks skip.
func TestOtherHostsAreNotLeftOutByTheLimit(t *testing.T) {
	l := newLab(t)
	l.run(mixed, "- {hosts: all, roles: [{role: thing, action: warn}]}\n", builtIn(l, "db1"))
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Why == "left out: [db2 store]" }) {
		t.Errorf("%+v", l.events)
	}
}

func TestKnownGroups(t *testing.T) {
	inv := inventory.Inventory{Groups: map[string][]string{"etcd": nil, "backup": nil}}
	if got := strings.Join(inv.KnownGroups(), " "); got != "backup etcd monitor" {
		t.Error(got)
	}
}

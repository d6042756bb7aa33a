package playbooks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

// describePlays is what the plays of a playbook are, a line each.
func describePlays(b *Playbook) string {
	var text strings.Builder
	for _, p := range b.Plays {
		fmt.Fprintf(&text, "%s (%s):", p.Name, p.Hosts)
		for _, e := range p.Roles {
			fmt.Fprintf(&text, " %s %v %v;", e, e.Tags, e.With)
		}
		text.WriteByte('\n')
	}
	return text.String()
}

func TestExpand(t *testing.T) {
	dir := writeFiles(t, map[string]string{"p.yml": `
- {name: all, hosts: all, roles: [{action: apply}]}
- {name: some, hosts: "db*", tags: [mine], roles: [{action: restart, with: [force]}]}
- {name: before, hosts: all, tags: [always], roles: [{action: check}]}
- {name: one, hosts: etcd, roles: [{role: etcd, action: ready}]}
`})
	var problems config.Problems
	book := Load(dir+"/p.yml", &config.Files{}, &problems)
	book.Validate(builtInCatalog(), &problems)
	want := `all, every host (all): preflight [base preflight] []; cluster [base cluster] []; pki [base pki] []; os [base os] []; apt_repo [base apt_repo] []; firewall [base firewall] []; pgbackrest [base pgbackrest] [];
all, etcd (etcd): etcd [etcd] [];
all, postgres (postgres): postgres [postgres] []; patroni [postgres patroni] [];
all, balancers (balancers): haproxy [balancers haproxy] [];
some, etcd (db*,&etcd): etcd: restart [mine etcd] [];
some, postgres (db*,&postgres): patroni: restart [mine postgres patroni] [force];
some, balancers (db*,&balancers): haproxy: restart [mine balancers haproxy] [];
before, every host (all): apt_repo: check [always] []; firewall: check [always] [];
before, etcd (etcd): etcd: check [always] [];
before, postgres (postgres): postgres: check [always] []; patroni: check [always] [];
one (etcd): etcd: ready [] [];
`
	if got := describePlays(book.Expand(builtInCatalog())); got != want || problems.Err() != nil {
		t.Errorf("%v\n%s\nwant:\n%s", problems.Err(), got, want)
	}
}

func TestInvalidPhases(t *testing.T) {
	dir := writeFiles(t, map[string]string{"p.yml": `
- {hosts: all, roles: [{action: redy}]}
- {hosts: all, roles: [os, {action: ready}]}
- {hosts: all, serial: 2, roles: [{action: ready}]}
- {hosts: all, roles: [{action: restart, with: [to]}]}
- {hosts: all, roles: [{tags: [a]}]}
`})
	var problems config.Problems
	Load(dir+"/p.yml", &config.Files{}, &problems).Validate(builtInCatalog(), &problems)
	want := `p.yml:2:33: roles: no role has an action "redy" (did you mean "ready"?)
p.yml:3:37: roles: an action without a role runs for every role that has the action; ` +
		`give the action a play of its own, or name the role
p.yml:4:24: serial: an action without a role acts on as many hosts at a time as each role allows; ` +
		`remove "serial" from the play
p.yml:5:48: with: restart takes no variable "to" (known: force, since)
p.yml:6:24: roles[0]: the entry names neither a role nor an action; write {role: patroni, action: restart}`
	if got := strings.Join(problemLines(&problems, dir), "\n"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

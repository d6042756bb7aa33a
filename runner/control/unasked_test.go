package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// customRole is a custom role with an action that built-in playbooks run as a phase.
type customRole struct {
	Text string `yaml:"text"`
}

func (*customRole) Validate(*runner.View) {}

func (*customRole) Apply(context.Context, *runner.Target) error { return nil }

func (*customRole) Actions() []runner.Action {
	return []runner.Action{{Name: "restart", Do: func(context.Context, *runner.Target) error { return nil }}}
}

// base is a role like preflight and os.
type base struct{ customRole }

func (*base) BaseRole() {}

func TestWhenACustomRoleRuns(t *testing.T) {
	const phases = `
- {name: apply, hosts: all, roles: [{action: apply}]}
- {name: restarts, hosts: all, roles: [{action: restart}]}
`
	const named = `
- {name: apply, hosts: all, roles: [own]}
- {name: restarts, hosts: all, roles: [{role: own, action: restart}]}
`
	const runs = "own own: restart"
	for name, c := range map[string]struct {
		role           runner.Role
		group, section string
		playbook       string
		builtIn        bool
		want           string
	}{
		"no group, no section": {role: &customRole{}, playbook: phases, builtIn: true},
		"a section": {role: &customRole{}, section: "own: {text: hi}", playbook: phases, builtIn: true,
			want: runs},
		"an empty section":       {role: &customRole{}, section: "own: {}", playbook: phases, builtIn: true, want: runs},
		"a group":                {role: &customRole{}, group: "postgres", playbook: phases, builtIn: true, want: runs},
		"a base role":            {role: &base{}, playbook: phases, builtIn: true, want: runs},
		"a playbook names it":    {role: &customRole{}, playbook: named, want: runs},
		"phases of one's choice": {role: &customRole{}, playbook: phases, want: runs},
	} {
		t.Run(name, func(t *testing.T) {
			inventory := threeHosts + "  children: {postgres: {hosts: {db1: {}, db2: {}, db3: {}}}}\n"
			if c.section != "" {
				inventory = strings.Replace(inventory, "thing: {size: 2}", c.section, 1)
			}
			plan, err := newLab(t).prepare(inventory, c.playbook, func(o *Options) {
				o.Registry = append(o.Registry,
					runner.Entry{Name: "server", Group: "postgres", New: func() runner.Role { return &customRole{} }},
					runner.Entry{Name: "own", Group: c.group, New: func() runner.Role { return c.role }})
				for i := range o.Playbook.Plays {
					o.Playbook.Plays[i].BuiltIn = c.builtIn
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			var entries []playbooks.RoleEntry
			for _, planned := range plan.Plays {
				entries = append(entries, planned.Play.Roles...)
			}
			entries = slices.DeleteFunc(entries, func(e playbooks.RoleEntry) bool { return e.Role != "own" })
			if got := strings.Trim(fmt.Sprint(entries), "[]"); got != c.want {
				t.Errorf("%q runs, want %q", got, c.want)
			}
		})
	}
}

func TestPlaybookOfUnrequestedRolesIsReported(t *testing.T) {
	const inventory = "all: {hosts: {db1: {ansible_host: 10.0.0.1}}}"
	_, err := newLab(t).prepare(inventory, "- {hosts: all, roles: [{action: restart}]}", func(o *Options) {
		o.Registry = runner.Registry{{Name: "own", New: func() runner.Role { return &customRole{} }}}
		o.Playbook.Plays[0].BuiltIn = true
	})
	if want := "roles that the inventory does not use"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

package control

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// spare is a role that only some hosts want.
type spare struct {
	Size int `yaml:"size"`
}

func (s *spare) Validate(*runner.View) {}

func (s *spare) Apply(context.Context, *runner.Target) error { return nil }

func (s *spare) Wanted(*runner.View) bool { return s.Size > 0 }

// picky is a role of every host, with an action that only some want.
type picky struct {
	Size int `yaml:"size"`
}

func (*picky) Validate(*runner.View) {}

func (*picky) Apply(context.Context, *runner.Target) error { return nil }

func (p *picky) Actions() []runner.Action {
	return []runner.Action{{
		Name: "act", Do: func(context.Context, *runner.Target) error { return nil },
		Wanted: func(*runner.View) bool { return p.Size > 0 },
	}}
}

// A host is left out of the plays for roles and actions that it does not need, and a play that no host needs is not
// shown.
func TestOptionalRoles(t *testing.T) {
	const play = `
- {name: both, hosts: all, roles: [thing, spare]}
- {name: some, hosts: all, roles: [spare]}
- {name: none, hosts: 'db1,db3', roles: [spare]}
- {name: one, hosts: 'db1,db3', roles: [thing, spare]}
- {name: apply, hosts: all, roles: [picky]}
- {name: act, hosts: all, roles: [{role: picky, action: act}]}
- {name: nobody acts, hosts: 'db1,db3', roles: [{role: picky, action: act}]}
`
	inventory := strings.Replace(threeHosts, "thing: {size: 2}", "spare: {size: 2}, picky: {size: 2}", 1)
	plan, err := newLab(t).prepare(inventory, play, func(o *Options) {
		o.Registry = append(o.Registry, runner.Entry{Name: "spare", New: func() runner.Role { return &spare{} }},
			runner.Entry{Name: "picky", New: func() runner.Role { return &picky{} }})
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range plan.Plays {
		got = append(got, fmt.Sprint(p.Play.Name, p.Hosts, p.Play.Roles))
	}
	if want := "both[db1 db2 db3] [thing spare] some[db2] [spare] one[db1 db3] [thing] apply[db1 db2 db3] [picky] act[db2] [picky: act]"; strings.Join(got, " ") != want {
		t.Errorf("%s, want %s", strings.Join(got, " "), want)
	}
}

package control

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// slotted is a role whose hosts request the slots of an import, or keep them.
type slotted struct {
	Password config.Secret `yaml:"password"`
	lab      func() *lab
	request  queries.SlotRequest
}

func (*slotted) Validate(*runner.View) {}

func (*slotted) Apply(context.Context, *runner.Target) error { return nil }

func (*slotted) Claims(v *runner.View) runner.Claims {
	return runner.Claims{Doors: []runner.Door{{Purpose: runner.DoorServer, Address: v.Host.Address, Port: 5432}}}
}

func (s *slotted) Actions() []runner.Action {
	request := func(ctx context.Context, t *runner.Target) error {
		answers, err := s.request.Send(ctx, t.Controller)
		for _, a := range answers {
			s.lab().note(a.Host + ":" + a.Value.States["slots"] + a.Unknown)
		}
		return err
	}
	keep := func(ctx context.Context, t *runner.Target) error {
		if s.Password.Reveal() != "of the source" || !strings.Contains(t.Given[queries.SourceSlots], "shop") {
			return errors.New("lacks its password or the request")
		}
		return t.Ensure(ctx, modules.Always("slots", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
			_, err := queries.Progress.Ask(ctx, t.Controller)
			return err
		}}))
	}
	return []runner.Action{
		{Name: "import-copy", Do: request}, {Name: "other", Do: request}, {Name: queries.SourceSlots, Do: keep},
	}
}

func TestOnlyAnImportReachesItsSource(t *testing.T) {
	t.Setenv("SOURCE_PASSWORD", "of the source")
	const inv = `
all:
  hosts: {new1: {ansible_host: 10.0.0.1}, third1: {ansible_host: 10.0.0.4, cluster: {name: third}}}
  children:
    old:
      hosts: {old1: {ansible_host: 10.0.0.2}, old2: {ansible_host: 10.0.0.3}}
      vars: {cluster: {name: old}, slotted: {password: !env SOURCE_PASSWORD}}
`
	for name, c := range map[string]struct {
		host, port, action, databases, down, want string
		isCheck, fails                            bool
	}{
		"by address":      {host: "10.0.0.3", databases: "shop", want: "old1:changed old2:changed"},
		"one is dead":     {host: "old1", databases: "shop", down: "old1", want: "old1:no route to host old2:changed"},
		"only the names":  {host: "old1", down: "old1", isCheck: true, want: "old1: old2:"},
		"another port":    {host: "old1", port: "5433", databases: "shop"},
		"its own cluster": {host: "new1", databases: "shop"},
		"in check mode":   {host: "old1", databases: "shop", isCheck: true, fails: true},
		"no import":       {host: "old1", databases: "shop", action: "other", fails: true},
	} {
		l := newLab(t)
		request := queries.SlotRequest{
			Hosts: []string{c.host}, Ports: []string{cmp.Or(c.port, "5432")}, Databases: strings.Fields(c.databases),
		}
		l.down, l.more = []string{c.down}, runner.Registry{
			{Name: "slotted", New: func() runner.Role { return &slotted{lab: l.self, request: request} }},
		}
		play := "- {hosts: all, roles: [{role: slotted, action: " + cmp.Or(c.action, "import-copy") + "}]}\n"
		summary, problems := l.run(inv, play, func(o *Options) { o.Limit, o.Check = "new1", c.isCheck })
		if got := strings.Join(l.log, " "); got != c.want || summary.OK() == c.fails || problems != "" {
			t.Errorf("%s: got %q, want %q; %+v %s", name, got, c.want, summary, problems)
		}
	}
}

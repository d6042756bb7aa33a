package worker

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// packaged is a role that installs something, or refuses to.
type packaged struct {
	scripted
	name    string
	refuses bool
}

func (p *packaged) Installation(_ context.Context, o *runner.Observer) (modules.Module, error) {
	if p.refuses {
		return nil, runner.Refusing("%s is taken", o.Host.Name)
	}
	return modules.Func{Name: p.name}, nil
}

// Only the roles that the run applies are queried, and one refusal fails the whole installation.
func TestRolesAreAskedForTheirPackages(t *testing.T) {
	entry := func(name string, refuses bool) runner.Entry {
		return runner.Entry{Name: name, New: func() runner.Role { return &packaged{name: name, refuses: refuses} }}
	}
	for _, c := range []struct {
		applies []string
		want    string
	}{
		{nil, "[] <nil>"}, {[]string{"scripted", "server", "pooler"}, "[pooler server] <nil>"}, {[]string{"pooler", "taken"}, "[] taken: db1 is taken"},
	} {
		got := ""
		role := &scripted{apply: func(ctx context.Context, t *runner.Target) error {
			list, err := t.Installations(ctx)
			got = fmt.Sprint(list, " ", err)
			return nil
		}}
		b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), 0, entry("pooler", false), entry("server", false),
			entry("taken", true))
		b.send(wire.Request{Peers: []runner.Peer{{Name: "db1"}}})
		b.send(wire.Request{Setup: &wire.Setup{Host: "db1", Owner: "alice", Sections: b.roles, Applies: c.applies, Patience: time.Second}})
		if ready := b.receive(); ready.Ready == nil || ready.Ready.Failure != nil {
			t.Fatalf("%+v", ready)
		}
		if failure := b.apply(); failure != nil || got != c.want {
			t.Errorf("%q: %s, want %s (%+v)", c.applies, got, c.want, failure)
		}
	}
}

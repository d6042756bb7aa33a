package patroni_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// pooler is a role of the balancers that can hold clients.
type pooler struct{}

func (pooler) Validate(*runner.View) {}

func (pooler) Apply(context.Context, *runner.Target) error { return nil }

func (pooler) Claims(*runner.View) runner.Claims { return runner.Claims{Holds: true} }

// The switchover happens only while clients are paused, and they are resumed whether or not it succeeds.
func TestClientsWaitForASwitchover(t *testing.T) {
	for _, held := range []error{nil, errors.New("lb1: is not in this run")} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			in.Registry = append(in.Registry, runner.Entry{Name: "pooler", Group: "balancers", New: func() runner.Role { return pooler{} }})
			apply(t, in, "db1", m, false)
			m.Answer(func(command modules.Command) (string, error) {
				if strings.Contains(string(command.Stdin), "write probe") {
					return "", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			var did []string
			in.Hold = func(_ context.Context, action string) error {
				did = append(did, action)
				return held
			}
			m.Handle("POST", "http://10.0.0.11:8008/switchover", func(modules.Request) (*modules.Response, error) {
				did = append(did, "switchover")
				m.serve("db2")
				m.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"state":"start failed","role":"replica"}`)
				return &modules.Response{Status: 200}, nil
			})
			target, steps := in.Target(t, "db1", "patroni", m, false)
			_ = in.Action(t, "db1", "patroni", "switchover").Do(t.Context(), target)
			if got := strings.Join(did, ", "); got != "hold, switchover, release" {
				t.Errorf("%s\n%s", got, steps)
			}
			if told := strings.Contains(strings.Join(steps.Warnings(), "\n"), "clients of PgBouncer did not wait: lb1"); told != (held != nil) {
				t.Errorf("%v: %s", held, steps)
			}
			if strings.Contains(strings.Join(steps.Warnings(), "\n"), "longer than needed") { // nobody waited
				t.Errorf("%v: %s", held, steps)
			}
		})
	}
}

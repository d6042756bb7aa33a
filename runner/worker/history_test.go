package worker

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// loggingHost keeps what is written to journald.
type loggingHost struct {
	modules.Host
	entries []string
}

func (h *loggingHost) Exec(_ context.Context, c modules.Command) (*modules.Result, error) {
	h.entries = append(h.entries, string(c.Stdin))
	return nil, io.ErrClosedPipe
}

func TestOnlyChangingRunsAreLogged(t *testing.T) {
	for name, c := range map[string]struct {
		setup wire.Setup
		state runner.State
		want  int
	}{
		"changed":   {wire.Setup{}, runner.Changed, 2},
		"tasks":     {wire.Setup{TasksOnly: true}, runner.Changed, 2},
		"unchanged": {wire.Setup{}, runner.Unchanged, 0},
		"check":     {wire.Setup{Check: true}, runner.Changed, 0},
		"delegate":  {wire.Setup{Unlocked: true}, runner.Changed, 0},
	} {
		host := &loggingHost{}
		box := newOutbox(wire.New[wire.Reply, wire.Request](strings.NewReader(""), io.Discard))
		s := newSession(Worker{Host: host}, box)
		s.setup, c.setup.User, c.setup.Given = &c.setup, "ann@desk", map[string]string{"token": "hidden"}
		s.setup.Playbook = "site.yml"
		for range 3 {
			s.engine.Tell(runner.Event{Event: runner.EventStep, State: c.state})
		}
		s.close()
		box.close()
		all := strings.Join(host.entries, "")
		if len(host.entries) != c.want || strings.Count(all, `"user":"ann@desk"`) != c.want ||
			strings.Count(all, `"changed":3`) != c.want/2 || strings.Contains(all, "hidden") {
			t.Errorf("%s: %q", name, host.entries)
		}
	}
}

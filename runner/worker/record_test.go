package worker

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// keeper is a role that no play names.
type keeper struct {
	scripted
	kept *[]runner.LastRun
}

func (k *keeper) Record(_ context.Context, _ modules.Host, last runner.LastRun) error {
	*k.kept = append(*k.kept, last)
	return errors.New("the disk is full")
}

// A run is recorded when it ends on the host, whatever its result.
func TestRecord(t *testing.T) {
	changes := func(ctx context.Context, t *runner.Target) error {
		return t.Ensure(ctx, step("a", func(context.Context) error { return nil }), step("b", nil))
	}
	for name, c := range map[string]struct {
		apply func(ctx context.Context, t *runner.Target) error
		check bool
		want  []runner.LastRun
	}{
		"changed": {apply: changes, want: []runner.LastRun{{Changed: 1}}},
		"check":   {apply: changes, check: true},
		"failed": {apply: func(ctx context.Context, t *runner.Target) error {
			return errors.Join(changes(ctx, t), errors.New("no"))
		}, want: []runner.LastRun{{Changed: 1, Failed: true}}},
		"refused": {apply: func(context.Context, *runner.Target) error { return runner.Refusing("no") }},
		"refused after a change": {apply: func(ctx context.Context, t *runner.Target) error {
			return cmp.Or[error](changes(ctx, t), runner.Refusing("no"))
		}, want: []runner.LastRun{{Changed: 1, Failed: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			var kept []runner.LastRun
			b := startBench(t, &scripted{apply: c.apply}, filepath.Join(t.TempDir(), "lock"), 0,
				runner.Entry{Name: "keeper", New: func() runner.Role { return &keeper{kept: &kept} }})
			delete(b.roles, "keeper")
			b.setup(c.check)
			b.apply()
			_ = b.in.Close()
			b.drain()
			if err := <-b.ended; err != nil {
				t.Error(err)
			}
			if len(kept) != len(c.want) {
				t.Fatalf("%+v", kept)
			}
			for i, got := range kept {
				want := c.want[i]
				want.User, want.Playbook, want.Ended = "alice", "site.yml", got.Ended
				if got != want || got.Ended.IsZero() {
					t.Errorf("%+v, want %+v", got, want)
				}
			}
		})
	}
}

// An operator who stops a run knows that it is unfinished. One who loses the connection may not.
func TestRecordOfARunThatWasCutShort(t *testing.T) {
	for name, lost := range map[string]bool{"stopped": false, "lost": true} {
		t.Run(name, func(t *testing.T) {
			var kept []runner.LastRun
			begun := make(chan struct{})
			role := &scripted{apply: func(ctx context.Context, t *runner.Target) error {
				close(begun)
				<-ctx.Done()
				return context.Cause(ctx)
			}}
			b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), 0, runner.Entry{Name: "keeper",
				New: func() runner.Role { return &keeper{kept: &kept} }})
			b.setup(false)
			b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
			<-begun
			if !lost {
				b.send(wire.Request{Stop: true})
				b.receive()
			}
			_ = b.in.Close()
			b.drain()
			<-b.ended
			if len(kept) != 1 || kept[0].Failed != lost {
				t.Errorf("%+v", kept)
			}
		})
	}
}

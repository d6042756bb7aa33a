package command

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// interruptWrites is an action that keeps clients from writing for two seconds.
func interruptWrites(ctx context.Context, t *runner.Target) error {
	t.Plan(2*time.Second, "restarted, after a switchover")
	return t.Ensure(ctx, modules.Func{Name: "restart", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		return &modules.Change{Summary: "due", Apply: func(context.Context, modules.Host) error { return nil }}, nil
	}})
}

// A run that would keep clients from writing for longer than allowed changes nothing.
func TestMaxOutage(t *testing.T) {
	h := newHosts(t, settledRegistry(), 2)
	play := filepath.Join(h.dir, "restart.yml")
	h.writeFile("restart.yml", "- {hosts: all, roles: [{role: settled, action: interrupt}]}\n")
	for limit, want := range map[string]struct {
		code int
		says string
	}{
		"0":     {6, "restart.yml would keep clients from writing for about 2s"},
		"1s":    {6, "restarted, after a switchover"},
		"-1s":   {4, "must not be negative"},
		"2s":    {0, "done: 2 steps changed"},
		"often": {4, "--max-outage"},
	} {
		cmd := exec.CommandContext(t.Context(), "pgrun-settled", play, "-i", filepath.Join(h.dir, "inventory.yml"),
			"--max-outage="+limit)
		out, _ := cmd.CombinedOutput() // the exit code is checked instead
		changed := strings.Contains(string(out), "changed: restart") || strings.Contains(string(out), "steps changed")
		if code := cmd.ProcessState.ExitCode(); code != want.code || !strings.Contains(string(out), want.says) || changed != (want.code == 0) {
			t.Errorf("--max-outage %s: exit %d, want %d and %q\n%s", limit, code, want.code, want.says,
				strings.Split(string(out), "Name:\t")[0])
		}
	}
}

//go:build integration

package deployment

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestInterrupted presses ^C in the middle of a first deployment. Running steps must finish, the locks must be released
// at once, and the next run must converge.
func TestInterrupted(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "interrupted", Hosts: []string{"db1", "lb1"}})
	p := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "--output", "json")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		// Wait for apt: it is the longest step, and must not be left half done.
		out, err := c.Hosts[0].Exec(ctx, "sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null || true")
		if err == nil && !strings.Contains(out, "dpkg") {
			err = errors.New("no dpkg runs yet")
		}
		return err
	})
	if err := p.Cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	pressed := time.Now()
	r := p.Wait(t).Want(t, 130)
	t.Logf("measured: ^C while packages are installed: ended after %.1f s", time.Since(pressed).Seconds())
	if out := harness.Exec(t, c.Hosts[0], "sh", "-c",
		"dpkg --audit; fuser /var/lib/dpkg/lock 2>/dev/null || true"); out != "" {
		t.Errorf("dpkg was left half done: %s", out)
	}
	if len(r.Changes()) == 0 {
		t.Error("the run does not report the changes made before the interrupt")
	}
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

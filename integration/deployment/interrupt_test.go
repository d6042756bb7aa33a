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

// TestInterrupted presses ^C in the middle of a first deployment: steps in flight end, locks are free at once, the next run
// converges.
func TestInterrupted(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "interrupted", Hosts: []string{"db1", "lb1"}})
	p := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "--output", "json")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		// apt is at work: the longest step, and the one not to be halved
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
		t.Errorf("dpkg was left in the middle: %s", out)
	}
	if len(r.Changes()) == 0 {
		t.Error("it does not tell what was changed before")
	}
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

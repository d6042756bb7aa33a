package preflight

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// An unfit host stops the run during the checks, unless tags may have excluded the role.
func TestAnUnfitHostIsRefusedInTheChecks(t *testing.T) {
	facts := trixieFacts()
	facts.Memory = 256 << 20
	c, h := inventory(facts), healthyHost()
	setFreeSpace(h, 1_000_000)
	target, _ := c.Target(t, "db1", Name, h, false)
	err := c.Action(t, "db1", Name, "check").Do(t.Context(), target)
	if !runner.IsRefused(err) {
		t.Fatalf("not refused: %v", err)
	}
	for _, want := range []string{"256 MiB of memory", "has 0 MiB free"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not say %q: %v", want, err)
		}
	}
	c.Tagged = true
	target, _ = c.Target(t, "db1", Name, h, false)
	if err := c.Action(t, "db1", Name, "check").Do(t.Context(), target); err != nil {
		t.Errorf("with tags: %v", err)
	}
}

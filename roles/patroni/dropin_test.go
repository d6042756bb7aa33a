package patroni_test

import (
	"strings"
	"testing"
)

func TestADropInThatPgrunDidNotWriteIsNamed(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	m.Put("/etc/systemd/system/patroni.service.d/zz.conf", "[Service]\nRestart=no\nTimeoutStopSec=5\n")
	steps, err := c.Apply(t, "db1", "patroni", m, true)
	warned := strings.Join(steps.Warnings(), "\n")
	if err != nil || strings.Count(warned, "has the drop-in") != 1 || !strings.Contains(warned, "patroni.service on db1 has the drop-in /etc/systemd/system/patroni.service.d/zz.conf") {
		t.Errorf("%v, %q", err, warned)
	}
	if !strings.Contains(warned, "in Restart (no instead of always)") ||
		!strings.Contains(warned, "in TimeoutStopSec (5 instead of infinity)") {
		t.Errorf("the keys are not named: %q", warned)
	}
}

package os

import (
	"strings"
	"testing"
)

func TestCoreLimitFollowsTheCorePattern(t *testing.T) {
	for pattern, want := range map[string]bool{"core\n": false, "|/usr/share/apport/apport -p%p -c%c\n": true} {
		h := newMachine()
		h.Put("/proc/sys/kernel/core_pattern", pattern)
		if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		for _, unit := range []string{"patroni", "pooler@2", "pgrun-"} {
			text := h.Content("/etc/systemd/system/" + unit + ".service.d/pgrun_core.conf")
			if strings.HasSuffix(text, "[Service]\nLimitCORE=1\n") != want {
				t.Errorf("%q: %s has %q", pattern, unit, text)
			}
		}
		if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("%q, the second run: %v\n%s", pattern, err, steps)
		}
	}
}

func TestNeedrestartLeavesNetworkdOnBalancers(t *testing.T) {
	c := newInventory("")
	c.Hosts[1].Groups = []string{"postgres", "balancers"}
	for host, want := range map[string]bool{"db1": false, "lb1": true} {
		h := newMachine()
		if steps, err := c.Apply(t, host, Name, h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if text := h.Content(needrestartGuard); strings.Contains(text, "{qr(^systemd-networkd)} = 0;") != want {
			t.Errorf("%s:\n%s", host, text)
		}
	}
}

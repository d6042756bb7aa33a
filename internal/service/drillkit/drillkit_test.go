package drillkit_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// The timer that restarts a service is created before the kill, and does not depend on pgrun.
func TestACrash(t *testing.T) {
	for away, want := range map[time.Duration]string{
		0:                "--on-active=20, --signal=KILL",
		30 * time.Second: "--on-active=30, --signal=KILL, job stop haproxy.service",
	} {
		h := fake.New()
		h.SetUnit(modules.Unit{Name: "haproxy.service", ActiveState: "active"})
		h.SetUnit(modules.Unit{Name: "pgrun-drill-haproxy.timer", ActiveState: "active"}) // of a drill just before
		h.Say("", "systemd-run")
		h.Say("", "systemctl")
		change, err := drillkit.Crash("HAProxy", "haproxy.service", away).Check(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		if err := change.Apply(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		log := h.Log()
		at := strings.Index(log, "job stop pgrun-drill-haproxy.timer")
		for part := range strings.SplitSeq(want, ", ") {
			next := strings.Index(log, part)
			if next < at || at < 0 {
				t.Errorf("%s: %q is missing, or too early, in\n%s", away, part, log)
			}
			at = next
		}
		if strings.Contains(log, "job stop haproxy") != (away > 0) {
			t.Errorf("%s:\n%s", away, log)
		}
	}
}

// Without the timer, nothing is killed.
func TestNoCrashWithoutARestartTimer(t *testing.T) {
	h := fake.New()
	h.Fail(1, "no", "systemd-run")
	change, err := drillkit.Crash("HAProxy", "haproxy.service", time.Minute).Check(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	if err := change.Apply(t.Context(), h); err == nil || strings.Contains(h.Log(), "KILL") {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

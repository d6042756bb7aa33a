package reboot

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestStateOfAnUnfinishedRun(t *testing.T) {
	for name, c := range map[string]struct {
		boot, unit   string
		age          time.Duration
		due, pending bool
	}{
		"killed during the handover": {due: true},
		"shutting down":              {boot: "new/5", due: true, pending: true},
		"systemd has refused":        {boot: "new/5", unit: "failed", due: true},
		"it never happened":          {boot: "new/5", age: time.Hour, due: true},
		"rebooted":                   {boot: "old/5"},
		"a container has rebooted":   {boot: "new/4"},
		"abandoned last month":       {boot: "old/5", age: 30 * 24 * time.Hour, due: true},
	} {
		h, s := fake.New(), state{Began: time.Now().Add(-c.age), Boot: c.boot}
		h.Put("/proc/sys/kernel/random/boot_id", "new\n")
		h.Put("/proc/1/stat", "1 (systemd) S"+strings.Repeat(" 0", 18)+" 5 9")
		h.SetUnit(modules.Unit{Name: s.unitName(), ActiveState: c.unit})
		if err := s.write(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		o := &runner.Observer{View: &runner.View{}, Reader: h}
		if why, err := findRebootDue(t.Context(), o); err != nil || (why != "") != c.due {
			t.Errorf("%s: due %q, %v", name, why, err)
		}
		if err := (Work{Timeout: time.Minute}).refusePending(t.Context(), o); runner.IsRefused(err) != c.pending {
			t.Errorf("%s: pending: %v", name, err)
		}
	}
}

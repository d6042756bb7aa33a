package system

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestUnits(t *testing.T) {
	for _, c := range []struct{ active, file, args, did string }{
		{"active", "enabled", "state: started, enabled: true, masked: false", ""},
		{"activating", "static", "state: started, enabled: true", ""},
		{"failed", "disabled", "state: stopped, enabled: false", ""},
		{"inactive", "disabled", "state: started", "job start a.service"},
		{"inactive", "disabled", "state: reloaded", "job start a.service"},
		{"active", "disabled", "state: reloaded", "job reload a.service"},
		{"active", "disabled", "state: restarted, no_block: true", "job restart-no-block a.service"},
		{"active", "disabled", "state: stopped", "job stop a.service"},
		{"active", "enabled-runtime", "enabled: true", "exec systemctl enable -- a"},
		{"active", "enabled", "enabled: false", "exec systemctl disable -- a"},
		{"active", "enabled", "masked: true, force: true", "exec systemctl mask --force -- a"},
		{"inactive", "masked", "masked: false", "exec systemctl unmask -- a"},
	} {
		h := fake.New()
		h.Say("", "systemctl")
		h.SetUnit(modules.Unit{Name: "a", ActiveState: c.active, UnitFileState: c.file})
		task := "systemd: {name: a, " + c.args + "}"
		if c.did == "" {
			assertUnchanged(t, h, task)
			continue
		}
		assertContains(t, checkAndRun(t, h, task, true), `"ActiveState":"`+c.active+`"`)
		assertContains(t, h.Log(), c.did+"\n")
	}
}

func TestDaemonReloadIsNoChange(t *testing.T) {
	h := fake.New()
	checkAndRun(t, h, "systemd_service: {daemon_reload: true}", false)
	assertContains(t, h.Log(), "job daemon-reload\n")
}

//go:build integration

package reboots

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestDemoSurvivesReboots runs reboot.yml on the hosts of make demo, which nobody starts from outside.
func TestDemoSurvivesReboots(t *testing.T) {
	t.Parallel()
	config := lab.Default()
	config.Name, config.Dir = "reboot-demo", harness.LabDir(t)
	config.Hosts = strings.Fields("db1 db2 db3 lb1 lb2 backup1")
	c := harness.StartLab(t, config)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), c.WithBackupHost(harness.ReadExample(t, "reference"))))
	c.Site(t).Want(t, 0)
	harness.Run(t, "reboot.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	for _, h := range c.Hosts {
		if restarts := inspectHost(t, h, "{{.RestartCount}}"); restarts != "1" {
			t.Errorf("%s has rebooted %s times", h.Name, restarts)
		}
		runs := harness.Exec(t, h, "grep", "-c", "^Commandline: .* --no-remove ", "/var/log/apt/history.log")
		if runs != "1" {
			t.Errorf("pgrun ran apt %s times on %s", runs, h.Name)
		}
	}

	killed, poweredOff := c.Host("lb1"), c.Host("lb2")
	harness.Must(t, killed.Kill(t.Context()))
	harness.Exec(t, poweredOff, "systemd-run", "--on-active=1", "--timer-property=AccuracySec=1s", "systemctl", "poweroff")
	_, err := docker.Command(t.Context(), "wait", poweredOff.Container())
	harness.Must(t, err)
	time.Sleep(3 * time.Second) // Docker would start a host again after 100 ms
	for _, h := range []*lab.Host{killed, poweredOff} {
		if status := inspectHost(t, h, "{{.State.Status}}"); status != "exited" {
			t.Errorf("%s should stay off, but is %s", h.Name, status)
		}
		harness.Must(t, c.Start(t.Context(), h))
	}
}

func inspectHost(t *testing.T, h *lab.Host, format string) string {
	t.Helper()
	out, err := docker.Command(t.Context(), "inspect", "--format", format, h.Container())
	harness.Must(t, err)
	return strings.TrimSpace(out)
}

package pgbackrest_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner/roletest"
)

// Only the host that takes the backups scans for missing WAL.
func TestMissingWALIsWatched(t *testing.T) {
	for host, want := range map[string]bool{"backup1": true, "db1": false} {
		c, h := newInventory(t, password), newMachine()
		c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}})
		steps, err := c.Apply(t, host, "pgbackrest", h, false)
		if err != nil || strings.Contains(steps.String(), "changed: service pgrun-missing-wal.timer (") != want {
			t.Errorf("%s: %v\n%s", host, err, steps)
		}
	}
}

// Every database host records dropped WAL, for the alert or for `pgrun status`.
func TestDroppedWALIsNoted(t *testing.T) {
	for file, monitored := range map[string]bool{
		"/etc/pgbackrest/dropped": false, "/var/lib/prometheus-pgrun/node-exporter/pgrun_dropped.prom": true,
	} {
		c, h := newInventory(t, password), newMachine()
		if monitored {
			c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}})
		}
		steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
		unit := h.Content("/etc/systemd/system/pgrun-dropped-wal.service")
		if err != nil || !strings.Contains(steps.String(), "pgrun-dropped-wal.timer") || !strings.Contains(unit,
			"tell-dropped "+file+" ") || !strings.Contains(unit, "Directory="+filepath.Dir(file)+"\n") {
			t.Errorf("%v\n%s\n%s", err, steps, unit)
		}
	}
}

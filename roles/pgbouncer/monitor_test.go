package pgbouncer_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner/roletest"
)

// The exporter reads the console's statistics over the socket. Its role has no password, so it cannot log in over the
// network.
func TestTheExporterReadsTheStatistics(t *testing.T) {
	c, h := newInventory("", ""), newMachine("1.24.1-1")
	c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}})
	if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	for file, lines := range map[string][]string{
		"/etc/pgbouncer/pgbouncer.ini": {"admin_users = postgres", "stats_users = pgrun_monitor"},
		"/etc/pgbouncer/userlist.txt":  {`"pgrun_monitor" ""`},
		"/etc/pgbouncer/pg_hba.conf":   {"local pgbouncer pgrun_monitor peer", "host all pgrun_monitor 0.0.0.0/0 reject", "host all pgrun_monitor ::/0 reject"},
	} {
		for _, line := range lines {
			if !strings.Contains(h.Content(file), line+"\n") {
				t.Errorf("%s has no line %q:\n%s", file, line, h.Content(file))
			}
		}
	}
}

//go:build integration || bench

package harness

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// PostmasterStartTimes returns the start time of PostgreSQL on each database host.
func (c *Cluster) PostmasterStartTimes(t *testing.T) map[string]string {
	t.Helper()
	times := map[string]string{}
	for _, h := range c.Databases() {
		times[h.Name] = SQL(t, h, "select pg_postmaster_start_time()")
	}
	return times
}

// Invocations maps "host unit" to the InvocationID of every long-running unit. A restart changes the ID.
func (c *Cluster) Invocations(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, h := range c.Hosts {
		out := Exec(t, h, "systemctl", "show", "--property=Id,InvocationID,Type,ActiveState", "*.service")
		for block := range strings.SplitSeq(out, "\n\n") {
			unit := map[string]string{}
			for line := range strings.Lines(block) {
				key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
				unit[key] = value
			}
			if slices.Contains([]string{"active", "reloading"}, unit["ActiveState"]) && unit["Type"] != "oneshot" {
				all[h.Name+" "+unit["Id"]] = unit["InvocationID"]
			}
		}
	}
	return all
}

// RestartedUnits returns the units whose InvocationID has changed.
func RestartedUnits(before, after map[string]string) (units []string) {
	for _, unit := range slices.Sorted(maps.Keys(before)) {
		if after[unit] != before[unit] {
			units = append(units, unit)
		}
	}
	return units
}

// WantNoRestarts fails the test if any unit was restarted since before was taken.
func (c *Cluster) WantNoRestarts(t *testing.T, before map[string]string) {
	t.Helper()
	if units := RestartedUnits(before, c.Invocations(t)); len(units) > 0 {
		t.Errorf("restarted: %s", strings.Join(units, ", "))
	}
}

//go:build integration || bench

package harness

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// PostmasterStartTimes returns the times of their starts.
func (c *Cluster) PostmasterStartTimes(t *testing.T) map[string]string {
	t.Helper()
	times := map[string]string{}
	for _, h := range c.Databases() {
		times[h.Name] = SQL(t, h, "select pg_postmaster_start_time()")
	}
	return times
}

// Invocations are the runs of all long-running units of all hosts, as "host unit" to InvocationID: any restart shows.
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

// RestartedUnits names the units that are not in the same run as before.
func RestartedUnits(before, after map[string]string) (units []string) {
	for _, unit := range slices.Sorted(maps.Keys(before)) {
		if after[unit] != before[unit] {
			units = append(units, unit)
		}
	}
	return units
}

// WantNoRestarts ends the test if any unit was restarted since.
func (c *Cluster) WantNoRestarts(t *testing.T, before map[string]string) {
	t.Helper()
	if units := RestartedUnits(before, c.Invocations(t)); len(units) > 0 {
		t.Errorf("restarted: %s", strings.Join(units, ", "))
	}
}

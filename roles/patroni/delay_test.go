package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withSections returns three members with these sections of patroni.
func withSections(sections ...string) roletest.Cluster {
	c := threeMembers(nil)
	for i, section := range sections {
		c.Hosts[i].Sections = map[string]string{"patroni": "{" + section + "}"}
	}
	return c
}

func TestValidateDelay(t *testing.T) {
	const hour, on, two = "recovery_min_apply_delay: 1h, ", "synchronous_mode: on, ", "synchronous_node_count: 2"
	for _, c := range []struct{ db1, db2, db3, want string }{
		{on, on, on + hour, ""},
		{"", "", hour, ""},
		{"", hour, hour, "warning: recovery_min_apply_delay: leaves no replica that can be synchronous"},
		{hour, hour, hour, "problem: recovery_min_apply_delay: is set on all database hosts"},
		{"", "", "recovery_min_apply_delay: -1h", "problem: recovery_min_apply_delay: -1h is out of range"},
		{"", "", "recovery_min_apply_delay: 597h", "problem: recovery_min_apply_delay: 597h is out of range"},
		{"", "", hour + "tags: {failover_priority: 2}", "problem: tags.failover_priority: has no effect"},
		{"", "", hour + "tags: {clonefrom: true}", "problem: tags.clonefrom: would make new replicas"},
		{"", hour, "tags: {replicatefrom: db2}", "problem: tags.replicatefrom: db2 is a delayed replica"},
		{on + two, on + two, on + hour + two, "problem: synchronous_node_count: 2 synchronous replicas are required, but " +
			"the " +
			"cluster has 1: no commit waits for a delayed replica (db3)"},
	} {
		got := strings.Join(withSections(c.db1, c.db2, c.db3).Validate(t, "db3", "patroni").Lines(), "\n")
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", c.db3, got, c.want)
		}
	}
}

func TestAutoNeedsAReplicaThatCanBeSynchronous(t *testing.T) {
	const hour = "recovery_min_apply_delay: 1h"
	for section, want := range map[string]string{"": "on", hour: "off", "tags: {nosync: true}": "off"} {
		view, _ := withSections("", hour, section).View(t, "db1", "patroni")
		if got := rest.SynchronousMode(view); got != want {
			t.Errorf("%q: %s, want %s", section, got, want)
		}
	}
}

func TestDelayAsAParameterNamesOnlyTheKey(t *testing.T) {
	c := threeMembers(nil)
	c.Hosts[2].Sections = map[string]string{"postgres": "parameters: {recovery_min_apply_delay: 1h}"}
	got := append(c.Validate(t, "db3", "postgres").Lines(), c.Validate(t, "db3", "patroni").Lines()...)
	if len(got) != 1 || !strings.Contains(got[0], "set patroni.recovery_min_apply_delay for that host") {
		t.Errorf("got %q", got)
	}
}

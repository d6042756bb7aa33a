//go:build integration

package brokenlab

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkValues reads a backup's label, a switchover's leader and the figures of status as a script would.
func checkValues(t *testing.T, c *harness.Cluster) {
	s := newScene(t, c)
	findField := func(r harness.Result, name string) string {
		i := slices.IndexFunc(r.Events, func(e harness.Event) bool { return e.Fields[name] != "" })
		if i < 0 || !r.Recap(t).OK {
			t.Fatalf("no field %s, or no success:\n%s", name, r.Stdout)
		}
		return r.Events[i].Fields[name]
	}
	label := findField(s.run("backup.yml", "--output", "json"), "backup_label")
	s.shell(s.backup, "test -d "+backupDir+"/"+label)
	if leader := findField(s.run("switchover.yml", "--output", "json"), "leader"); leader != c.Leader(t).Name {
		t.Errorf("the report names %s as the leader", leader)
	}
	s.awaitHealthy()
	status := s.run("status", "--output", "json")
	t.Log(status.Stdout)
	if last := findField(status, "backup_label"); last != label {
		t.Errorf("the last backup is %s, want %s", last, label)
	}
	for _, name := range []string{"lag_bytes", "timeline", "quota_bytes", "clients", "fallback", "certificates"} {
		if !slices.ContainsFunc(status.Events, func(e harness.Event) bool { _, has := e.Figures[name]; return has }) {
			t.Errorf("status has no figure %s", name)
		}
	}
}

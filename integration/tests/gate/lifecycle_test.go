//go:build integration

package gate

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLifecycle deploys the production example, which has the most roles, on hosts with nothing installed. It then runs
// the routine operations of a cluster's life. Each step but the last leaves the cluster healthy.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "lifecycle", Older: true, KeepsDefaults: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"first run", scenario.CheckFirstRun},
		{"second run", scenario.CheckSecondRun},
		{"check", scenario.CheckDryRun},
		{"endpoints", scenario.CheckEndpoints},
		{"page and audit", checkPageAndAudit},
		{"tasks", checkTasksWithRole},
		{"rolling upgrade", upgradeUnderLoad},
		{"failover", scenario.FailoverUnderLoad},
		{"backup and restore", scenario.BackupAndRestore},
		{"broken", brokenlab.CheckGateRows},
		{"final run changes nothing", scenario.CheckSecondRun},
		{"status", func(t *testing.T, c *harness.Cluster) { c.CheckHealthy(t) }},
		{"stop, start and destroy", stopStartAndDestroy},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return // later steps depend on this one
		}
	}
}

func stopStartAndDestroy(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	harness.SQL(t, leader, "CREATE UNLOGGED TABLE unlogged AS SELECT 7")
	harness.RunOnTerminal(t, "production", "stop.yml", "-i", c.Inventory()).Want(t, 0).
		WantOutput(t, "all WAL before that is archived")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantOutput(t, ": stopped")
	harness.Run(t, "start.yml", "-i", c.Inventory()).Want(t, 0)
	c.AwaitWritable(t, time.Minute)
	if rows := harness.SQL(t, leader, "TABLE unlogged"); rows != "7" {
		t.Errorf("after the start, the former leader has the unlogged rows %q", rows)
	}

	harness.Run(t, "destroy.yml", "-i", c.Inventory(), "-e", "consent=production").Want(t, 0)
	for _, h := range c.Databases() {
		if left := harness.Exec(t, h, "find", "/var/lib/postgresql", "-name", "PG_VERSION"); left != "" {
			t.Errorf("left on %s: %s", h.Name, left)
		}
	}
	harness.Exec(t, c.Host("backup1"), "sh", "-c", "ls /var/lib/pgbackrest/destroyed-*/backup/*/*F/backup.manifest")
}

// checkPageAndAudit needs no browser: the group pages has one.
func checkPageAndAudit(t *testing.T, c *harness.Cluster) {
	r := harness.Run(t, "audit", "-i", c.Inventory(), "--output", "html").Want(t, harness.ExitRefused)
	r.WantMentions(t, "Restorable: ", "HAProxy, writes to "+c.Leader(t).Name, "log_statement = none")
	r.WantNoSecrets(t, c.Secrets(t))
	if strings.Contains(r.Stdout, "not checked") {
		t.Errorf("some checks could not be made:\n%s", r.Stdout)
	}
}

// upgradeUnderLoad checks that a rolling upgrade updates every process that has a newer version, with one switchover.
func upgradeUnderLoad(t *testing.T, c *harness.Cluster) {
	older, timeline := c.RunningVersions(t), lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline
	harness.Must(t, c.Publish(t.Context()))
	w := c.StartWriting(t, "upgrade")
	c.RollingUpgrade(t).Want(t, 0).WantOutput(t, "run site.yml next") // to enable the features of Patroni 4
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade", harness.SwitchoverNorm)
	if n := lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline - timeline; n != 1 {
		t.Errorf("the timeline advanced by %d, want one switchover", n)
	}
	newer := c.RunningVersions(t)
	for what, version := range older {
		if newer[what] == version || newer[what] == "" {
			t.Errorf("%s: version is %q, was %q before the upgrade", what, newer[what], version)
		}
	}
	harness.QuorumMode(t, c, older)
}

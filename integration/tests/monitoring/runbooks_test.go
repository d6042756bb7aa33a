//go:build integration

package monitoring

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRunbooks causes the faults that TestMonitor does not. Each alert must fire after its documented
// delay, carry its runbook, and resolve once that is followed. Three faults last for the whole test; the others are
// brief.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	c := startFaultLab(t)
	restart, restoreTest, certificate := c.leaveRestart(t), c.ageRestoreTest(t), c.ageCertificate(t)
	paused, backup := c.leavePaused(t), c.ageBackup(t)

	c.checkHostFaults(t)
	c.checkLeaderFaults(t)
	checkAlertClears(t, c.mon, backup, c.playbookFunc(t, "backup.yml"))
	c.checkSecondLeader(t)
	checkAlertClears(t, c.mon, paused, func() { // the former second leader is still stopped
		harness.Run(t, "resume.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).
			WantMentions(t, "the cluster is unhealthy", c.rogue.Name+": Patroni is inactive")
	})
	c.rebuildRogue(t)
	c.checkWatchdog(t)
	c.checkSlowAlerts(t, restart, restoreTest, certificate)
}

func startFaultLab(t *testing.T) *faultLab {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: "runbooks", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2",
		"backup1", "mon1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, "troubled.yml"))))))
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	shortenWaits(t, monitor.Prometheus{Host: c.Host("mon1")})
	return newFaultLab(t, c)
}

// faultLab is the cluster of testdata/troubled.yml.
type faultLab struct {
	*harness.Cluster
	mon     monitor.Prometheus
	primary *lab.Host
	replica *lab.Host // runs throughout, so that alerts about it can stay pending for an hour
	rogue   *lab.Host // becomes a second leader
}

// newFaultLab picks the primary, the replica and the rogue host.
func newFaultLab(t *testing.T, c *harness.Cluster) *faultLab {
	t.Helper()
	leader := c.Leader(t)
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == leader })
	return &faultLab{c, monitor.Prometheus{Host: c.Host("mon1")}, leader, replicas[0], replicas[1]}
}

// playbookFunc returns a function that runs a playbook, which must succeed.
func (c *faultLab) playbookFunc(t *testing.T, args ...string) func() {
	return func() { harness.Run(t, append(args, "-i", c.Inventory())...).Want(t, 0) }
}

const wholeCluster = `cluster="troubled"`

func instanceLabel(h *lab.Host) string { return fmt.Sprintf("instance=%q", h.Name) }

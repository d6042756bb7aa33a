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

// TestRunbooks causes the faults that TestAlarms and TestMonitor do not. It expects each alert in the time that it states, with
// its runbook, and its end after what that says. Three faults last all the time; the others come and go.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	c := untroubled(t)
	restart, trial, certificate := c.leaveRestart(t), c.ageTrial(t), c.ageCertificate(t)
	paused, backup := c.leavePaused(t), c.ageBackup(t)

	c.besideServers(t)
	c.ofTheLeader(t)
	checkAlertClears(t, c.mon, backup, c.playbook(t, "backup.yml"))
	c.ofASecondLeader(t)
	checkAlertClears(t, c.mon, paused, c.playbook(t, "resume.yml"))
	c.rebuildRogue(t)
	c.ofTheWatchdog(t)
	c.afterAnHour(t, restart, trial, certificate)
}

// untroubled builds the cluster.
func untroubled(t *testing.T) *troubled {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: "runbooks", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2",
		"backup1", "mon1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, "troubled.yml"))))))
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	shortenWaits(t, monitor.Prometheus{Host: c.Host("mon1")})
	return cast(t, c)
}

// troubled is the cluster of testdata/troubled.yml.
type troubled struct {
	*harness.Cluster
	mon     monitor.Prometheus
	primary *lab.Host
	replica *lab.Host // runs all the time, so that alerts about it can wait for an hour
	rogue   *lab.Host // becomes a second leader
}

// cast gives the hosts their parts.
func cast(t *testing.T, c *harness.Cluster) *troubled {
	t.Helper()
	leader := c.Leader(t)
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == leader })
	return &troubled{c, monitor.Prometheus{Host: c.Host("mon1")}, leader, replicas[0], replicas[1]}
}

// playbook returns a run that must succeed.
func (c *troubled) playbook(t *testing.T, args ...string) func() {
	return func() { harness.Run(t, append(args, "-i", c.Inventory())...).Want(t, 0) }
}

const wholeCluster = `cluster="troubled"`

func instance(h *lab.Host) string { return fmt.Sprintf("instance=%q", h.Name) }

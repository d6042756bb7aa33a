//go:build integration

package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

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
	c.mon.clears(t, backup, c.playbook(t, "backup.yml"))
	c.ofASecondLeader(t)
	c.mon.clears(t, paused, c.playbook(t, "resume.yml"))
	c.rebuildRogue(t)
	c.ofTheWatchdog(t)
	c.afterAnHour(t, restart, trial, certificate)
}

// untroubled builds the cluster.
func untroubled(t *testing.T) *troubled {
	t.Helper()
	c := hosts(t, lab.Config{Name: "runbooks", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"}})
	must(t, c.Describe(t.Context(), binary(t), laterBackups(string(read(t, "testdata/troubled.yml")))))
	c.site(t).want(t, 0)
	c.whole(t, time.Minute)
	prometheus{c.Host("mon1")}.shortensWaits(t)
	return cast(t, c)
}

// troubled is the cluster of testdata/troubled.yml.
type troubled struct {
	*cluster
	mon     prometheus
	primary *lab.Host
	replica *lab.Host // runs all the time, so that alerts about it can wait for an hour
	rogue   *lab.Host // becomes a second leader
}

// cast gives the hosts their parts.
func cast(t *testing.T, c *cluster) *troubled {
	t.Helper()
	leader := c.leader(t)
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == leader })
	return &troubled{c, prometheus{c.Host("mon1")}, leader, replicas[0], replicas[1]}
}

// playbook returns a run that must succeed.
func (c *troubled) playbook(t *testing.T, args ...string) func() {
	return func() { pgrun(t, append(args, "-i", c.Inventory())...).want(t, 0) }
}

const wholeCluster = `cluster="troubled"`

func instance(h *lab.Host) string { return fmt.Sprintf("instance=%q", h.Name) }

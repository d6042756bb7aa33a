//go:build integration

package broken

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
)

func TestBrokenDisksAndEtcd(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-disks"), brokenlab.Shares()[0])
}

func TestBrokenBackupsAndClients(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-backups"), brokenlab.Shares()[1])
}

func TestBrokenMembers(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-members"), brokenlab.Shares()[2])
}

func TestBrokenHostsAndSessions(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-hosts"), brokenlab.Shares()[3])
}

func TestBrokenWaitsAndCures(t *testing.T) {
	t.Parallel()
	c := brokenlab.Start(t, "broken-waits")
	t.Run("wait_events", func(t *testing.T) { brokenlab.CheckWaitEvents(t, c) })
	brokenlab.Check(t, c, brokenlab.Shares()[4])
}

func TestBrokenOutlookAndErrors(t *testing.T) {
	t.Parallel()
	c := brokenlab.Start(t, "broken-errors")
	t.Run("errcodes", func(t *testing.T) { brokenlab.CheckErrorCodes(t, c) })
	brokenlab.Check(t, c, brokenlab.Shares()[5])
}

func TestBrokenStarts(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-starts"), brokenlab.Shares()[6])
}

func TestBrokenFailoversAndCrashes(t *testing.T) {
	t.Parallel()
	brokenlab.Check(t, brokenlab.Start(t, "broken-crashes"), brokenlab.Shares()[7])
}

func TestBrokenAfterIncidents(t *testing.T) {
	t.Parallel()
	brokenlab.CheckIncidents(t, "broken-incidents")
}

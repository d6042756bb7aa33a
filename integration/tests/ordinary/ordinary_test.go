//go:build integration

package ordinary

import (
	"cmp"
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	statusPause = 5 * time.Second
	maxRound    = 15 * time.Minute // a report takes two thirds of a round
)

func TestOrdinaryWork(t *testing.T) {
	t.Parallel()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("PGRUN_ORDINARY"), "5m"))
	if err != nil || length < time.Minute {
		t.Fatalf("PGRUN_ORDINARY=%s: want a duration of 1m or more", os.Getenv("PGRUN_ORDINARY"))
	}
	c := brokenlab.StartOnDisks(t, "ordinary")
	app := newApplication(t, c)
	app.switchOver()

	began := time.Now()
	runs, alarms := 0, 0
	stopStatus := repeat(t, statusPause, func() {
		runs++
		if !checkNoAlarm(t, "status after "+time.Since(began).Round(time.Second).String(), runStatus(t, c)) {
			alarms++
		}
	})
	stopMistakes := app.startMistakes()
	app.startPgbench(length)
	round := min(length, maxRound)
	for i := range length / round {
		app.startReports(round * 2 / 3)
		app.startMaintenance()
		harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
		app.count("backup", 1)
		time.Sleep(time.Until(began.Add(i*round + round/2))) // site.yml shall meet a report that is old
		checkNoAlarm(t, "site.yml", c.Site(t))
		app.longWork.Wait()
		time.Sleep(time.Until(began.Add((i + 1) * round))) // the rest of the round has only short transactions
	}
	app.pgbench.Wait()
	stopMistakes()
	stopStatus()
	t.Logf("measured: %d false alarms in %d runs of status, over %s", alarms, runs, time.Since(began).Round(time.Second))
	if want := int(length / (6 * statusPause)); runs < want {
		t.Errorf("status ran %d times, want at least %d", runs, want)
	}
	app.checkCounts()
}

func runStatus(t *testing.T, c *harness.Cluster) harness.Result {
	return harness.Run(t, "status", "-i", c.Inventory(), "--output", "json")
}

// listFaults returns the faults of status, or a run's failures and the warnings of its diagnosis.
func listFaults(r harness.Result) (faults []harness.Event) {
	for _, e := range r.Events {
		isWarning := e.Event == "warning" && e.Step == "diagnosis" && !harness.LabWarnings.MatchString(e.Why)
		if e.State == "failed" || isWarning {
			faults = append(faults, e)
		}
	}
	return faults
}

// checkNoAlarm lets the test go on after a false alarm, so that one long run shows them all.
func checkNoAlarm(t *testing.T, what string, r harness.Result) (isQuiet bool) {
	t.Helper()
	faults := listFaults(r)
	for _, e := range faults {
		t.Errorf("false alarm: %s: exit %d: %s %s [%s]: %s", what, r.Code, e.Host, e.Role, e.Code, cmp.Or(e.Why, e.Step))
	}
	if r.Code != 0 && len(faults) == 0 {
		t.Errorf("false alarm: %s: exit %d:\n%.2000s\n%s", what, r.Code, r.Stdout, r.Stderr)
	}
	return r.Code == 0 && len(faults) == 0
}

// repeat calls do in the background, with a pause after each call. stop waits for the current call.
func repeat(t *testing.T, pause time.Duration, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			do()
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

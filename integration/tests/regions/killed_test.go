//go:build integration

package regions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsKilled kills the controller at every step of a region switchover, failover and rejoin, under Patroni 4.1.
func TestRegionsKilled(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions-killed", Release: "forky"}, "db1 db2", "db4 db5")
	runSteps(t, r,
		regionStep{"built", buildRegions}, regionStep{"switchover", killSwitchover},
		regionStep{"aborted", abortSwitchover}, regionStep{"failover", killFailover},
	)
}

// killAtEachPoint reruns a command and kills it at the next unused kill point in the given plays, until a run
// completes.
func killAtEachPoint(t *testing.T, r *regionlab.Regions, plays []string, after func(), args ...string) {
	k := &harness.Killer{Hit: map[string]bool{}, Plays: plays, MaxKills: 40, AfterKill: func(*testing.T) { after() }}
	k.RunUntilDone(t, r.Cluster, args...).Want(t, 0)
}

// checkSingleWriter fails the test if more than one server accepts writes.
func checkSingleWriter(t *testing.T, r *regionlab.Regions) {
	var writers []string
	for _, h := range r.Databases() {
		got, _ := h.Exec(t.Context(), "runuser", "-u", "postgres", "--", "psql", "-XAtc", "SELECT pg_is_in_recovery()")
		if strings.TrimSpace(got) == "f" {
			writers = append(writers, h.Name)
		}
	}
	if len(writers) > 1 {
		t.Fatalf("%q accept writes", writers)
	}
}

func killSwitchover(t *testing.T, r *regionlab.Regions) {
	w, refused := r.StartWriting(t, "killed"), false
	plays := []string{"the switchover begins", "the source stops", "the standby is promoted", "the former source follows"}
	killAtEachPoint(t, r, plays, func() {
		checkSingleWriter(t, r)
		if members, _ := r.Sides["paris"].Members(t.Context()); !refused && lab.Leader(members) == nil {
			refused = true
			r.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "region-switchover.yml -e to=milan")
			r.Run(t, "region-switchover.yml", "-e", "to=paris").Want(t, harness.ExitRefused)
		}
	}, r.Args("region-switchover.yml", "-e", "to=milan")...)
	if !refused {
		t.Error("no run was killed while the source was stopped")
	}
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "killed switchovers", 5*time.Minute)
	r.CheckFollows(t, "paris", "milan")
}

// abortSwitchover suspends WAL replay on the standby cluster, so that it never reaches the end of the source's WAL.
func abortSwitchover(t *testing.T, r *regionlab.Regions) {
	w, standby := r.StartWriting(t, "given_up"), r.AwaitStandbyLeader(t, "paris")
	source := r.Sides["milan"].Leader(t)
	run := harness.Start(t.Context(), t, r.Args("region-switchover.yml", "-e", "to=paris")...)
	thaw := regionlab.FreezeAtShutdown(t, source, standby)
	done := run.Wait(t).WantOutput(t, "aborted with no data loss")
	if done.Code == 0 {
		t.Error("the run has not failed")
	}
	w.AwaitWrites(t, time.Minute)
	thaw()
	r.CheckFollows(t, "paris", "milan")
	r.Run(t, "region-switchover.yml", "-e", "to=paris").Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "an aborted switchover", 2*time.Minute)
	r.CheckFollows(t, "milan", "paris")
}

// killFailover powers paris off, and boots it again after the failover.
func killFailover(t *testing.T, r *regionlab.Regions) {
	paris := r.Sides["paris"]
	for _, h := range paris.Hosts {
		harness.Must(t, h.Kill(t.Context()))
	}
	survivor := &regionlab.Regions{Cluster: r.Sides["milan"], Sides: r.Sides}
	killAtEachPoint(t, survivor, []string{"fencing", "promotion"}, func() {},
		r.Args("region-failover.yml", "-e", "to=milan", "-e", "consent=milan", "-l", "milan")...)
	w, booted := r.StartWriting(t, "survived"), time.Now()
	for _, h := range paris.Hosts {
		for _, other := range r.Sides["milan"].Hosts { // it boots without its routes
			harness.Exec(t, other, "ip", "route", "del", h.Address.String())
		}
		harness.Must(t, r.Start(t.Context(), h))
	}
	for _, h := range paris.Hosts {
		checkFenced(t, r, h)
		log := harness.Exec(t, h, "journalctl", "--unit=patroni", fmt.Sprintf("--since=@%d", booted.Unix()))
		if strings.Contains(log, "server promoting") {
			t.Errorf("%s was promoted after its boot", h.Name)
		}
	}
	killAtEachPoint(t, r, []string{"the data is set aside"}, func() { checkSingleWriter(t, r) },
		r.Args("region-rejoin.yml", "-e", "consent=paris")...)
	w.Finish(t, "the former source boots and rejoins", 5*time.Second)
	r.CheckFollows(t, "paris", "milan")
}

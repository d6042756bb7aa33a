//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsKilled kills the controller at every step of each change of region, under Patroni 4.1.
func TestRegionsKilled(t *testing.T) {
	t.Parallel()
	r := twoRegions(t, lab.Config{Name: "regions-killed", Release: "forky"}, "db1 db2", "db4 db5")
	r.steps(t,
		regionStep{"built", (*regions).built}, regionStep{"switchover", (*regions).killedSwitchover},
		regionStep{"given up", (*regions).givenUp}, regionStep{"failover", (*regions).killedFailover},
	)
}

// killedAtEach kills a run at its first new moment within the procedure's own plays, until one gets through them.
func (r *regions) killedAtEach(t *testing.T, plays []string, after func(), args ...string) {
	k := &killer{hit: map[string]bool{}, plays: plays, most: 40, after: func(*testing.T) { after() }}
	k.goesOn(t, r.cluster, args...).want(t, 0)
}

// oneWriter holds unless both sides take writes.
func (r *regions) oneWriter(t *testing.T) {
	var writers []string
	for _, h := range r.Databases() {
		got, _ := h.Exec(t.Context(), "runuser", "-u", "postgres", "--", "psql", "-XAtc", "SELECT pg_is_in_recovery()")
		if strings.TrimSpace(got) == "f" {
			writers = append(writers, h.Name)
		}
	}
	if len(writers) > 1 {
		t.Fatalf("%q take writes", writers)
	}
}

func (r *regions) killedSwitchover(t *testing.T) {
	w, refused := r.write(t, "killed"), false
	plays := []string{"the switchover begins", "the source stops", "the standby is promoted", "the former source follows"}
	r.killedAtEach(t, plays, func() {
		r.oneWriter(t)
		if members, _ := r.sides["paris"].Members(t.Context()); !refused && lab.Leader(members) == nil {
			refused = true
			r.site(t).want(t, gateRefused).says(t, "region-switchover.yml -e to=milan")
			r.run(t, "region-switchover.yml", "-e", "to=paris").want(t, gateRefused)
		}
	}, r.args("region-switchover.yml", "-e", "to=milan")...)
	if !refused {
		t.Error("no run was killed while the source was stopped")
	}
	w.flows(t, time.Minute)
	w.end(t, "killed switchovers", 5*time.Minute)
	r.follows(t, "paris", "milan")
}

// givenUp has the standby stop replaying, so that it does not get to the source's end.
func (r *regions) givenUp(t *testing.T) {
	w, standby := r.write(t, "given_up"), r.standbyLeader(t, "paris")
	on(t, standby, "pkill", "-STOP", "-f", "^postgres: .*startup")
	done := r.run(t, "region-switchover.yml", "-e", "to=paris").says(t, "given up, and nothing is lost")
	if done.code == 0 {
		t.Error("the run has not failed")
	}
	w.flows(t, time.Minute)
	on(t, standby, "pkill", "-CONT", "-f", "^postgres: .*startup")
	r.follows(t, "paris", "milan")
	r.run(t, "region-switchover.yml", "-e", "to=paris").want(t, 0)
	w.flows(t, time.Minute)
	w.end(t, "a switchover that is given up", 2*time.Minute)
	r.follows(t, "milan", "paris")
}

// killedFailover has paris lose power, and boot again after the failover.
func (r *regions) killedFailover(t *testing.T) {
	paris := r.sides["paris"]
	for _, h := range paris.Hosts {
		must(t, h.Kill(t.Context()))
	}
	survivor := &regions{cluster: r.sides["milan"], sides: r.sides}
	survivor.killedAtEach(t, []string{"fencing", "promotion"}, func() {},
		r.args("region-failover.yml", "-e", "to=milan", "-e", "consent=milan", "-l", "milan")...)
	w, booted := r.write(t, "survived"), time.Now()
	for _, h := range paris.Hosts {
		for _, other := range r.sides["milan"].Hosts { // it boots without its routes
			on(t, other, "ip", "route", "del", h.Address.String())
		}
		must(t, r.Start(t.Context(), h))
	}
	for _, h := range paris.Hosts {
		r.fencedAt(t, h)
		log := on(t, h, "journalctl", "--unit=patroni", fmt.Sprintf("--since=@%d", booted.Unix()))
		if strings.Contains(log, "server promoting") {
			t.Errorf("%s was promoted after its boot", h.Name)
		}
	}
	r.killedAtEach(t, []string{"the data is set aside"}, func() { r.oneWriter(t) },
		r.args("region-rejoin.yml", "-e", "consent=paris")...)
	w.end(t, "the former source boots and rejoins", 5*time.Second)
	r.follows(t, "paris", "milan")
}

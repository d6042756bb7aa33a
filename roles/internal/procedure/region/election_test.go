package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

// addMember gives paris a running replica, db3.
func (w *world) addMember(site string) *server {
	m := newServer(w, w.paris, "db3")
	m.site, w.members = site, append(w.members, m)
	m.Put(m.dataDir()+"/global/pg_control", "control")
	m.Serve("*", "tcp://10.0.0.1:2379", 0, "")
	m.answers["synchronous_standby_names"] = func(modules.Command) (string, error) { return "true", nil }
	w.runLoops()
	return m
}

// loseEast stretches paris, and powers off its leader db1.
func (w *world) loseEast() {
	w.stretchParis()
	lost := w.member("db1")
	lost.isReached, lost.hasPatroni, lost.runs = false, false, false
}

func (o outcome) wantWithout(part string) {
	o.t.Helper()
	if strings.Contains(o.output, part) {
		o.t.Errorf("%q is in:\n%s", part, o.output)
	}
}

func TestFailoverToASitePromotesOneOfItsMembers(t *testing.T) {
	for _, c := range []struct{ third, to, promoted, other string }{
		{"west", "west", "db2", "db3"},
		{"north", "west", "db2", "db3"},
		{"north", "north", "db3", "db2"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.addMember(c.third)
			w.loseEast()
			args := []string{"to=" + c.to, "consent=paris"}
			w.runPlaybook(failover, "to="+c.to, "--check").wantSuccess(c.promoted + ": is promoted").wantWithout(c.other + ": ")
			w.runPlaybook(failover, args...).wantSuccess(c.to + " has taken over").wantWithout(c.other + ": ")
			w.wantPrimary(c.promoted)
			if again := w.runPlaybook(failover, args...).wantSuccess(); len(again.changes) > 0 {
				t.Errorf("a second run has changed %q", again.changes)
			}
		})
	}
}

func TestNoOtherSiteTakesOverForOneWithoutACandidate(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.addMember("north")
		w.loseEast()
		w.member("db2").hasPatroni, w.member("db2").runs = false, false
		w.runPlaybook(failover, "to=west", "consent=paris").wantRefused("no member at west is running")
		w.wantPrimary("")
	})
}

func TestOneOfTwoSurvivorsIsPromotedAndStrictModeStays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addMember("")
		w.loseLeader()
		w.paris.patchConfig(`{"synchronous_mode_strict": true}`)
		w.recoverQuorum("--check").wantSuccess("db1: is promoted").wantWithout("db3: ")
		w.recoverQuorum().wantSuccess("db1 has taken over").wantWithout("db3: ")
		w.wantPrimary("db1")
		wantParts(t, w.paris.etcd.Value(w.paris.key("config")), `"synchronous_mode_strict":true`)
	})
}

func TestASurvivorThatWasTakenOutOfServiceIsNotPromoted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addMember("")
		retired := w.loseLeader()
		retired.hasPatroni, retired.runs = false, false
		retired.SetUnit(modules.Unit{Name: conf.Unit, LoadState: "loaded",
			ActiveState: "inactive", UnitFileState: "disabled"})
		w.recoverQuorum().wantSuccess("stopped and disabled on db1", "db3 has taken over")
		w.wantPrimary("db3")
		if strings.Contains(retired.Log(), "job start") {
			t.Errorf("db1 was started:\n%s", retired.Log())
		}
	})
}

func TestNoRejoinDecidesBetweenPrimariesOfOneEpoch(t *testing.T) {
	for _, name := range []string{"paris", "milan"} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.milan.patchConfig(`{"standby_cluster": null}`)
			w.runLoops()
			w.runPlaybook(rejoin, "consent="+name, "ignore=failover").wantRefused(name + " also accepts writes")
		})
	}
}

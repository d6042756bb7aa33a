package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/census"
)

const (
	failover = "region-failover.yml"
	rejoin   = "region-rejoin.yml"
)

func (w *world) failOver(to string) outcome { return w.runPlaybook(failover, "to="+to, "consent="+to) }

func TestFailoverAnnouncesAndIsNotBlocked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.declareSlot()
		w.fillUnlogged()
		w.addSubscription()
		w.createDictionary()
		w.catalog.Databases[0].Publications = []census.Publication{{Name: "orders"}}
		w.powerOff(w.paris)
		w.member("db5").hasPatroni, w.member("db5").runs = false, false
		announced := []string{"public.carts in app", "are recreated", "feed in app", "orders in app", stopWords,
			"db5 could not be checked", "may be lost"}
		w.runPlaybook(failover, "to=milan", "--check").wantSuccess(announced...)
		w.wantPrimary("")
		w.failOver("milan").wantSuccess(announced...)
		w.wantPrimary("db4")
		leader := w.member("db4")
		if r := w.milan.readRecord(); r.Standby() || r.Own.Epoch == 0 || w.milan.readState() != "" {
			t.Errorf("milan has recorded %+v, and the journal %q", r, w.milan.readState())
		}
		rules := leader.Content(leader.dataDir() + "/pg_hba.conf")
		if len(leader.logicalSlots()) != 1 || leader.sawClientsEarly || rules != hbaRules {
			t.Errorf("slots: %v, clients before them: %t, log:\n%s", leader.slots, leader.sawClientsEarly, leader.Log())
		}
	})
}

func TestFailoverIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(w *world)
		want    string
	}{
		"the source accepts writes":   {func(*world) {}, "paris accepts writes (db1)"},
		"only the controller sees it": {func(w *world) { w.isCut = true }, "paris accepts writes (db1)"},
		"only its WAL shows it": {func(w *world) {
			w.powerOff(w.paris)
			w.member("db1").runs = true
		}, "its WAL is still arriving"},
		"no standby leader": {func(w *world) {
			w.powerOff(w.paris)
			w.member("db4").hasPatroni = false
		}, "no standby leader"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c.arrange(w)
				w.failOver("milan").wantRefused(c.want)
				if !w.milan.readRecord().Standby() || w.member("db1").Content(fencedMark) != "" {
					t.Error("milan was promoted, or paris fenced")
				}
			})
		})
	}
	inWorld(t, func(_ *testing.T, w *world) {
		w.runPlaybook(failover, "to=milan", "consent=paris").wantRefused("run this again with -e consent=milan")
	})
}

func TestASourceThatComesBackDuringTheFailoverStopsIt(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.powerOff(w.paris)
		w.before = func(action string) bool {
			if action == "region-force" {
				w.member("db1").hasPatroni = true
				w.runLoops()
			}
			return true
		}
		w.failOver("milan").wantFailure("paris accepts writes (db1)")
		w.wantPrimary("db1")
	})
}

func TestFailoverFencesTheMembersThatItReaches(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.powerOff(w.paris)
		w.member("db2").isReached, w.member("db2").hasPatroni = true, true
		w.failOver("milan").wantSuccess()
		w.wantPrimary("db4")
		if m := w.member("db2"); m.runs || m.Content(fencedMark) == "" {
			t.Error("db2 is not fenced")
		}
	})
}

func TestFailoverEndsAnInterruptedSwitchover(t *testing.T) {
	for _, to := range []string{"paris", "milan"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.declareSlot()
			w.before = func(action string) bool { return action != "region-promote" }
			w.runPlaybook(switchover, "to=milan").wantSuccess()
			w.before = nil
			if to == "milan" {
				w.powerOff(w.paris)
			}
			w.failOver(to).wantSuccess()
			if to == "paris" {
				w.wantSettled(w.paris)
				return
			}
			w.wantPrimary("db4")
			if w.milan.readState() != "" {
				t.Error("the journal is still open")
			}
		})
	}
}

// splitBrain fails over to milan while paris keeps running. Afterwards only the controller can reach paris.
func (w *world) splitBrain() {
	w.isCut = true
	w.member("db1").isReached, w.member("db2").isReached = false, false
	w.failOver("milan").wantSuccess()
	w.member("db1").isReached, w.member("db2").isReached = true, true
	if len(w.listPrimaries()) != 2 {
		w.t.Fatalf("%q accept writes", w.listPrimaries())
	}
}

func TestFailoverEndsTwoPrimariesWithoutALink(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.splitBrain()
		w.failOver("paris").wantRefused("milan has taken over from paris")
		w.runPlaybook(failover, "to=milan", "--check").wantSuccess("db1: is fenced")
		w.failOver("milan").wantSuccess()
		if got := w.listPrimaries(); len(got) != 1 || got[0] != "db4" || w.member("db2").Content(fencedMark) == "" {
			t.Errorf("%q accept writes", got)
		}
	})
}

func TestTheOperatorChoosesBetweenPrimariesOfOneEpoch(t *testing.T) {
	for to, primary := range map[string]string{"paris": "db1", "milan": "db4"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.milan.patchConfig(`{"standby_cluster": null}`)
			w.runLoops()
			w.failOver(to).wantSuccess()
			if got := strings.Join(w.listPrimaries(), " "); got != primary {
				t.Errorf("to=%s: %q accept writes", to, got)
			}
		})
	}
}

func TestRejoinKeepsTheFormerData(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.splitBrain()
		w.runPlaybook(rejoin, "consent=paris").wantRefused("no member of milan responds as the primary")
		w.isCut = false
		w.runPlaybook(rejoin, "consent=milan").wantRefused("has taken over from paris", "-e consent=paris")
		former := w.member("db1")
		former.PutLink(former.dataDir()+"/pg_tblspc/16400", "/srv/fast")
		former.Put(fencedMark, "")
		w.runPlaybook(rejoin, "--check").wantSuccess("its data is set aside")
		w.runPlaybook(rejoin, "consent=paris").wantSuccess("former data is kept in " + former.dataDir() + ".diverged-")

		log := former.Log()
		stop, move := strings.Index(log, "pg_ctl stop"), strings.Index(log, "mv --no-target-directory -- "+former.dataDir()+
			" ")
		if stop < 0 || move < stop || former.Content(fencedMark) != "" {
			t.Errorf("the log of db1:\n%s", log)
		}
		if made := strings.Index(log, "make-inert"); made < stop || made > move {
			t.Errorf("the data is not made inert between the stop and the move:\n%s", log)
		}
		wantParts(t, log, "mv --no-target-directory -- /srv/fast /srv/fast.diverged-")
		r := w.paris.readRecord()
		if !r.Standby() || r.Own.Epoch != w.milan.readRecord().Own.Epoch || len(w.paris.etcd.Keys()) != 1 {
			t.Errorf("paris has recorded %+v, and the keys %q", r, w.paris.etcd.Keys())
		}
		if strings.Contains(w.member("db4").Log(), "mv ") {
			t.Error("the data of milan was moved")
		}
	})
}

func TestRejoinMovesNoDataOfAServerThatHasNotStopped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.splitBrain()
		w.isCut = false
		former := w.member("db1")
		former.Fail(1, "pg_ctl: server does not shut down", bin+"/pg_ctl")
		w.runPlaybook(rejoin, "consent=paris").wantFailure("pg_ctl")
		if strings.Contains(former.Log(), "mv ") || w.paris.readRecord().Standby() || w.paris.readState() == "" {
			t.Errorf("the journal is %q, and the log of db1:\n%s", w.paris.readState(), former.Log())
		}
	})
}

func TestRejoinOfAStandbyThatStreamsOnlyRenewsItsSlot(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.runPlaybook(rejoin, "consent=paris").wantRefused("is not discarded")
		w.member("db1").slots[0].Lost = true
		w.runPlaybook(rejoin, "consent=milan").wantSuccess()
		w.wantSettled(w.paris)
		wantParts(t, w.member("db1").Log(), "pg_create_physical_replication_slot")
		if strings.Contains(w.member("db4").Log(), "mv ") {
			t.Error("the data of milan was moved")
		}
	})
}

// stretchParis makes paris a single cluster at two sites, and removes milan.
func (w *world) stretchParis() {
	w.milan.sections["cluster"] = "{name: milan}"
	w.powerOff(w.milan)
	w.member("db1").site, w.member("db2").site = "east", "west"
}

func TestFailoverToASite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.stretchParis()
		args := []string{"to=west", "consent=paris"}
		w.runPlaybook(failover, args...).wantRefused("db1 accepts writes")
		lost := w.member("db1")
		lost.isReached, lost.hasPatroni, lost.runs = false, false, false
		w.paris.etcd.Put(w.paris.key("members/db1"), "{}", 0)
		w.runPlaybook(failover, "to=west", "--check").wantSuccess("db2: is promoted")
		w.runPlaybook(failover, args...).wantSuccess("west has taken over")
		w.wantPrimary("db2")
		if w.paris.etcd.Value(w.paris.key("members/db1")) != "" {
			t.Error("the key of the lost member is still there")
		}
	})
}

// stopMembers leaves a cluster as stop.yml does, but for its etcd.
func (w *world) stopMembers(s *side) {
	for _, m := range w.members {
		if m.side == s {
			m.hasPatroni, m.runs = false, false
			m.Put(m.dataDir()+"/patroni.dynamic.json", s.etcd.Value(s.key("config")))
		}
	}
}

func TestAStoppedClusterThatHasTakenOverIsNotGivenUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.splitBrain()
		w.isCut = false
		w.stopMembers(w.milan)
		w.failOver("paris").wantRefused("milan has taken over from paris")
		w.runPlaybook(rejoin, "consent=milan").wantRefused("its commits since", "-e ignore=failover")
		w.runPlaybook(rejoin, "consent=milan", "ignore=failover").wantSuccess("accepted by -e ignore=failover",
			"would remain only", "former data is kept")
		if !w.milan.readRecord().Standby() {
			t.Error("milan is not the standby")
		}
	})
}

func TestNoOverrideRejoinsARunningClusterThatHasTakenOver(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.splitBrain()
		w.isCut = false
		w.runPlaybook(rejoin, "consent=milan", "ignore=failover").wantRefused("milan accepts writes")
	})
}

package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
)

const switchover = "region-switchover.yml"

func TestSwitchoverAndBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.runPlaybook(switchover, "to=milan", "--check").wantSuccess("paris becomes the standby", "db4: is promoted")
		w.wantSettled(w.paris)
		for _, to := range []*side{w.milan, w.paris} {
			w.runPlaybook(switchover, "to="+to.name).wantSuccess("switched over from " + w.partnerOf(to).name)
			w.wantSettled(to)
			from := w.partnerOf(to)
			if _, feeds := to.readRecord().Slots["standby_"+from.name]; !feeds || len(from.readRecord().Slots) > 0 {
				t.Errorf("%s has the slots %v, and %s %v", to.name, to.readRecord().Slots, from.name, from.readRecord().Slots)
			}
			if again := w.runPlaybook(switchover, "to="+to.name).wantSuccess(); len(again.changes) > 0 {
				t.Errorf("a second run has changed %q", again.changes)
			}
		}
	})
}

func TestInterruptedSwitchoverResumes(t *testing.T) {
	for _, at := range regionActions(switchover)[2:] {
		t.Run(at, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.declareSlot()
				w.before = func(action string) bool { return action != at }
				w.runPlaybook(switchover, "to=milan").wantSuccess()
				w.before = nil
				if w.paris.readState() == "" || w.milan.readState() == "" {
					t.Error("a journal is not open")
				}
				w.runPlaybook(switchover, "to=paris").wantRefused("region-switchover.yml -e to=milan")
				w.runPlaybook(switchover, "to=milan").wantSuccess()
				w.wantSettled(w.milan)
				if w.member("db4").sawClientsEarly {
					t.Error("clients could write before the slot existed")
				}
			})
		})
	}
}

func TestSwitchoverResumesAfterAnUnrecordedStop(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.before = func(action string) bool { return action != "region-demote" }
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.before = nil
		_, _ = w.member("db1").runStop(modules.Command{})
		w.runLoops()
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.wantSettled(w.milan)
	})
}

func TestSwitchoverIsAborted(t *testing.T) {
	for name, c := range map[string]struct {
		happen func(w *world) // between the plan and the stop
		want   string
	}{
		"the last WAL does not arrive": {func(w *world) { w.milan.isStalled = true }, "but replay is at"},
		"the standby falls behind":     {func(w *world) { w.milan.isStalled, w.paris.wal = true, 1<<30 }, "not shrink"},
		"the server crashes":           {func(w *world) { w.member("db1").state = "in production" }, "should be shut down"},
		"somebody resumes Patroni":     {func(w *world) { w.paris.patchConfig(`{"pause": null}`) }, "has resumed Patroni"},
		"an unlogged table gets rows":  {(*world).fillUnlogged, "public.carts in app would be lost"},
		"a slot is created":            {(*world).createSlot, "slot cdc would be lost"},
		"a dictionary is created":      {(*world).createDictionary, "shop.stop"},
		"a subscription is created":    {(*world).addSubscription, "publisher of feed in app"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.declareSlot()
				w.before = func(action string) bool {
					if action == "region-demote" {
						c.happen(w)
					}
					return true
				}
				w.runPlaybook(switchover, "to=milan", "consent=milan").wantFailure("aborted with no data loss", c.want)
				w.wantSettled(w.paris)
			})
		})
	}
}

// The first cluster that reports the abort stops the run, while the other may still be closing its procedure.
func TestAbortedSwitchoverClosesInAStoppedRun(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.declareSlot()
		w.milan.isStalled, w.stopAt = true, "region-close"
		w.runPlaybook(switchover, "to=milan").wantFailure("aborted with no data loss")
		w.wantSettled(w.paris)
	})
}

func TestSwitchoverIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(w *world)
		want    string
	}{
		"no link":          {func(w *world) { w.isCut = true }, "milan is not streaming from paris"},
		"a member is down": {func(w *world) { w.member("db5").hasPatroni = false }, "db5"},
		"a fenced member":  {func(w *world) { w.member("db2").Put(fencedMark, "") }, "paris is fenced"},
		"a lag":            {func(w *world) { w.milan.isStalled, w.paris.wal = true, 1<<30 }, "milan does not shrink"},
		"a lost slot":      {func(w *world) { w.member("db1").slots[0].Lost = true }, "has lost its slot"},
		"a logical slot":   {(*world).createSlot, "lose_slots: [cdc]"},
		"unlogged rows":    {(*world).fillUnlogged, `lose_unlogged: ["app.public.carts"]`},
		"another collation": {func(w *world) {
			w.member("db5").mockQuery("'partitioned'", `{"indexes": 1}`)
		}, "collation library"},
		"a replica lacks a file": {func(w *world) {
			w.createDictionary()
			w.member("db4").Put(stopWords, "")
		}, stopWords},
		"a member lacks the plugin of a slot": {func(w *world) {
			w.declareSlot()
			w.member("db5").Delete(plugin)
		}, plugin},
		"a replica cannot reach a publisher": {func(w *world) {
			w.addSubscription()
			w.member("db5").answers[`\connect`] = func(modules.Command) (string, error) {
				return "", fake.Exit(3, `psql:<stdin>:7: error: \connect: no pg_hba.conf entry`)
			}
		}, "let db5 connect to the publisher of the subscription feed in app, or disable the subscription on the source: " +
			"no pg_hba"},
		"a restore is open": {func(w *world) {
			w.paris.etcd.Put("/pgrun/paris/restore", `{"journal": {"procedure": "restore", "what": "it is restored"}}`, 0)
		}, "restore is unfinished in paris"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				c.arrange(w)
				w.runPlaybook(switchover, "to=milan").wantRefused(c.want)
				w.wantPrimary("db1")
			})
		})
	}
}

func TestThePlanNamesWhatChanges(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.fillUnlogged()
		w.createSlot()
		w.addSubscription()
		w.member("db4").settings["TimeZone"] = "Europe/Rome"
		w.runPlaybook(switchover, "to=milan").wantRefused("lose_slots: [cdc]", "lose_unlogged")
		w.paris.sections["patroni"] += "lose_slots: [cdc]\nlose_unlogged: [app.public.carts]"
		announced := []string{"public.carts in app", "lose their position", "resume in milan",
			`TimeZone from "UTC" to "Europe/Rome"`}
		w.runPlaybook(switchover, "to=milan", "--check").wantSuccess(announced...)
		w.wantSettled(w.paris)
		w.runPlaybook(switchover, "to=milan", "consent=milan").wantSuccess(announced...)
		w.wantSettled(w.milan)
	})
}

// In a failover the consent names the cluster that takes over, and the other one may be lost.
func TestAConsentLeavesNoProcedureOpen(t *testing.T) {
	for _, consent := range []string{"milan", "paris"} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.runPlaybook(switchover, "to=milan", "consent="+consent).wantSuccess()
			w.wantSettled(w.milan)
		})
	}
}

func TestSlotsExistBeforeClientsCanWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.declareSlot()
		leader, during := w.member("db4"), ""
		w.before = func(action string) bool {
			if action == "region-promote" {
				during = leader.Content(leader.dataDir() + "/pg_hba.conf")
			}
			return true
		}
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.wantSettled(w.milan)
		if slots := leader.logicalSlots(); len(slots) != 1 || leader.sawClientsEarly {
			t.Errorf("the slots are %v; clients came before them: %t", slots, leader.sawClientsEarly)
		}
		wantParts(t, during, "\nlocal all postgres", "\nhost replication replicator", "\nhost all rewind_user")
		if strings.Contains(during, "\nlocal all all") {
			t.Errorf("a pooler beside the server is let in:\n%s", during)
		}
		wantParts(t, leader.Log(), "pg_terminate_backend")
	})
}

func TestClientsAreUnblockedIfASlotIsNotCreated(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.declareSlot()
		w.member("db4").mockQuery("'logical'", `{"logical": true, "databases": ["app"]}`)
		w.runPlaybook(switchover, "to=milan").wantSuccess("the slot outbox does not exist on db4 yet")
		w.wantSettled(w.milan)
	})
}

func TestASubscriptionThatDoesNotResumeIsReported(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.member("db4").mockQuery("pg_stat_subscription", `["feed"]`)
		w.runPlaybook(switchover, "to=milan").wantSuccess("receive nothing on db4 yet", "feed")
	})
}

func TestASourceThatWasSupersededMeanwhileDoesNotFollow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.before = func(action string) bool { return action != "region-promote" }
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.before = nil
		w.milan.patchConfig(`{"standby_cluster": null, "pgrun": {"region": {"epoch": 9}}}`)
		w.runPlaybook(switchover, "to=milan").wantFailure("has taken over by a failover meanwhile")
		if w.member("db1").runs || !w.paris.readRecord().Pause {
			t.Error("Patroni may rewind the former source")
		}
	})
}

const (
	stopWords = "/usr/share/postgresql/17/tsearch_data/shop.stop"
	plugin    = "/usr/lib/postgresql/17/lib/pgoutput.so"
)

func (m *server) mockQuery(part, output string) {
	m.answers[part] = func(modules.Command) (string, error) { return output, nil }
}

// declareSlot gives milan a permanent logical slot in the inventory.
func (w *world) declareSlot() {
	w.milan.sections["patroni"] += "slots: {outbox: {database: app}}"
	for _, m := range w.members {
		m.Put(plugin, "")
	}
}

func (w *world) createSlot() {
	m := w.member("db1")
	m.slots = append(m.slots, member.LiveSlot{Name: "cdc", Type: member.Logical, Database: "app", Plugin: "pgoutput"})
}

func (w *world) fillUnlogged() {
	w.catalog.Databases[0].Unlogged = []census.Unlogged{{Name: "public.carts", HasData: true}}
}

func (w *world) createDictionary() {
	w.catalog.Databases[0].Dictionaries = []census.Dictionary{{Name: "shop", Options: "stopwords = 'shop'"}}
}

func (w *world) addSubscription() {
	w.catalog.Databases[0].Subscriptions = []census.Subscription{{Name: "feed", Enabled: true}}
}

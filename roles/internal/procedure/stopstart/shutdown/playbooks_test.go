package shutdown_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/memberdata"
	"github.com/pgrun/pgrun/runner"
)

const force = "force=true"

func TestTheFormerLeaderStartsWithoutAPromotion(t *testing.T) {
	for _, args := range [][]string{nil, {force}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.db1.Put(data+"/pg_wal/archive_status/"+segment+".ready", "")
			w.mustRun(strings.TrimPrefix(stop, "patroni:stop-check"))
			w.wantParts(w.db1.Log(), "push pg_wal/"+segment)
			w.wantParts(w.output, "all WAL before that is archived")
			w.wantLeader("")
			w.mustRun(stop)
			w.mustRun(start, args...)
			w.wantLeader("db1")
			if w.promotions > 0 || !w.db2.runs || strings.Contains(w.output, "accepted") {
				t.Errorf("with %q: %d promotions, db2 runs: %t\n%s", args, w.promotions, w.db2.runs, w.output)
			}
		})
	}
}

func TestStopIsRefusedWhileTheClusterStillServes(t *testing.T) {
	for want, arrange := range map[string]func(*world){
		"has no running leader":      func(w *world) { w.db1.hasPatroni, w.db2.hasPatroni = false, false },
		"Patroni is paused":          func(w *world) { w.etcd.Put(configKey, `{"pause": true}`, 0) },
		"does not reach the archive": func(w *world) { w.isArchiveBroken = true },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			arrange(w)
			w.wantRefusal(w.run(stop), want)
			if !w.db1.runs || !w.db2.runs {
				t.Errorf("%s: a server has stopped", want)
			}
		})
	}
}

func TestAForcedStopStillTestsTheArchive(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.isArchiveBroken = true
		w.mustRun(stop, force)
		w.wantParts(w.output, "accepted by -e force=true: the WAL of db1 does not reach the archive",
			"its last WAL may not be archived", "the backups lack the last commits")
		w.wantLeader("")
	})
}

func TestACrashDuringTheStopIsNotBlamedOnTheArchive(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.db1.hasCrashed = true
		err := w.run(stop)
		w.wantRefusal(err, "did not shut down cleanly", "run `pgrun start.yml`")
		if strings.Contains(err.Error(), "archive") {
			t.Error(err)
		}
		w.mustRun(start)
		w.wantLeader("db1")
	})
}

func TestAReplicaTakesOverOnlyByForce(t *testing.T) {
	for name, lose := range map[string]func(*server){
		"unreachable": func(m *server) { m.isReached = false }, "broken": func(m *server) { m.isBroken = true },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.mustRun(stop)
			lose(w.db1)
			err := w.run(start)
			if err == nil {
				t.Fatalf("%s: the start has succeeded", name)
			}
			w.wantParts(err.Error()+w.output, "-e force=true", "unlogged tables")
			w.wantLeader("")
			w.mustRun(start, force)
			w.wantParts(w.output, "accepted by -e force=true", "commits that only db1 has are lost")
			w.wantLeader("db2")
		})
	}
}

func TestNoReplicaTakesOverBesideALeaderWithoutPatroni(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.mustRun(stop)
		w.db1.isReached, w.db1.runs = false, true
		w.wantRefusal(w.run(start, force), "runs without its Patroni")
		w.wantLeader("")
	})
}

func TestStartBesideThePartner(t *testing.T) {
	const giveUp, giveUpPartner = "region-rejoin.yml -e consent=orders", "region-rejoin.yml -e consent=spare"
	for name, c := range map[string]struct {
		partner partnerCluster // orders has the epoch 5
		refusal string
	}{
		"it has taken over":               {partnerCluster{epoch: 6, writes: true}, giveUp},
		"it has taken over, and is down":  {partnerCluster{epoch: 6}, giveUp},
		"no failover orders them":         {partnerCluster{epoch: 5, writes: true}, "to keep the data of orders"},
		"it is stale, and is down":        {partnerCluster{epoch: 4}, ""},
		"it is stale, and fences itself":  {partnerCluster{epoch: 4, writes: true, fences: true}, ""},
		"it is stale, and goes on anyway": {partnerCluster{epoch: 4, writes: true}, giveUpPartner},
	} {
		for _, how := range []string{"plain", "forced", "forced without the leader"} {
			t.Run(name+", "+how, func(t *testing.T) {
				inWorld(t, func(_ *testing.T, w *world) {
					w.mustRun(stop)
					partner, args, leader := c.partner, []string{force}, "db1"
					w.partner = &partner
					switch how {
					case "plain":
						args = nil
					case "forced without the leader":
						w.db1.isReached, leader = false, "db2"
					}
					if c.refusal == "" {
						w.mustRun(start, args...)
						w.wantLeader(leader)
						return
					}
					w.wantRefusal(w.run(start, args...), c.refusal)
					w.wantLeader("")
				})
			})
		}
	}
}

func TestDestroyShowsEveryRiskWithAndWithoutForce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.isArchiveBroken = true
		w.sessions = `[{"usename": "app", "client_addr": "10.0.0.7", "state": "idle", "backend_type": "client backend"}]`
		risks := []string{"clients are connected to db1: app from 10.0.0.7", "does not reach the archive",
			"their only copy is deleted", "-e force=true"}
		w.wantRefusal(w.run(destroy), risks...)
		w.wantLeader("db1")
		w.mustRun(destroy, force)
		w.wantParts(w.output, risks...)
		if w.db1.runs || w.db2.runs {
			t.Error("a server still runs")
		}
	})
}

func TestForcedDestroyStatesTheLossInItsCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.isArchiveBroken = true
		w.mustRun(stop, force)
		w.db1.PutBack(data+"/pg_wal/archive_status/000000010000000000000000.done", "",
			time.Date(2026, 3, 4, 18, 24, 52, 0, time.UTC))
		c := w.describeRun([]string{force})
		target, steps := c.Target(t, "db1", "patroni", w.db1.Host, false)
		if err := c.Action(t, "db1", "patroni", "destroy-check").Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		w.wantParts(steps.String(), "changed: accept the loss of commits", "the commits after 2026-03-04 18:24:52Z")
	})
}

func TestDestroyOfAStoppedClusterKeepsUnarchivedWAL(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.isArchiveBroken = true
		w.mustRun(stop, force)
		w.db1.hasCrashed = true
		w.wantRefusal(w.run(destroy), "from "+segment+" on is not archived")
		w.wantParts(w.output, "lack the commits in its last WAL segment")
		w.mustRun(destroy, "backups=delete")
	})
}

func TestDestroyFindsUnarchivedWALOnAnotherDisk(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.mustRun(stop)
		w.db1.Delete(data + "/pg_wal/archive_status")
		w.db1.Delete(data + "/pg_wal")
		w.db1.PutLink(data+"/pg_wal", "/srv/wal/17/orders")
		w.db1.Put("/srv/wal/17/orders/archive_status/"+segment+".ready", "")
		w.wantRefusal(w.run(destroy), "from "+segment+" on is not archived")
	})
}

func TestDestroyStopsAServerOnDataThatWasSetAside(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const aside = data + ".before-20260101-000000"
		w.db1.Put(aside+"/postmaster.pid", "42\ndata\n0\n5999\n")
		w.mustRun(destroy)
		w.wantParts(w.db1.Log(), "--pgdata="+aside)
	})
}

func TestOnlyTheClustersOwnDirectoriesAreFound(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		own := []string{data, data + ".diverged-20260101T000000Z", "/srv/space/PG_17_202406281"}
		for _, dir := range append(own, data+".mine", data+"2", "/srv/space/PG_16_1", "/var/lib/postgresql/15/orders") {
			w.db1.Put(dir+"/PG_VERSION", "17\n")
		}
		w.db1.Put("/etc/postgresql/15/orders/postgresql.conf", "") // made by pg_createcluster
		w.db1.PutLink(data+"/pg_tblspc/16400", "/srv/space")
		found, err := memberdata.Find(t.Context(), w.describeRun(nil).Observer(t, "db1", "patroni", w.db1))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(slices.Compact(found), own) {
			t.Errorf("found %q", found)
		}
	})
}

func TestAStopWaitsForAnArchiverThatMoves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const files = 20 // one is archived each second, and a wait times out after two
		began := time.Now()
		w.db1.Answer(func(modules.Command) (queue string, _ error) {
			for i := int(time.Since(began).Seconds()); i < files; i++ {
				queue += fmt.Sprintf("00000001%016X.ready\n", i)
			}
			return queue, nil
		}, "find", data+"/pg_wal/archive_status")
		w.mustRun(stop)
		if took := time.Since(began); took < files*time.Second {
			t.Errorf("the stop took only %s", took)
		}
	})
}

func TestStopAndDestroyNameWhatStaysOnTheSourceOfAnImport(t *testing.T) {
	for state, want := range map[string]string{
		`"phase": "following"`:                  "until its disk is full. To drop them while this cluster still runs",
		`"phase": "switching"`:                  "until its disk is full, and it may keep blocking connections",
		`"phase": "switched", "is_clean": true`: "keeps blocking connections, so neither side accepts writes",
	} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.etcd.Put("/pgrun/orders/restore", `{"journal": {"procedure": "import"}, `+state+`}`, 0)
			for _, check := range []string{"patroni:stop-check", "patroni:destroy-check"} {
				w.mustRun(check)
				w.wantParts(w.output, want)
			}
		})
	}
}

// outageRecorder keeps the longest outage of a plan.
type outageRecorder struct {
	runner.Engine
	longest time.Duration
}

func (r *outageRecorder) Plan(_ advice.Text, outage time.Duration) {
	r.longest = max(r.longest, outage)
}

func (w *world) wantOutage(action string, want time.Duration) {
	w.t.Helper()
	c := w.describeRun(nil)
	target, steps := c.Target(w.t, "db1", "patroni", w.db1.Host, true)
	plan := &outageRecorder{Engine: steps}
	target = runner.NewTarget(target.Observer, plan, true, c.Patience)
	if err := c.Action(w.t, "db1", "patroni", action).Do(w.t.Context(), target); err != nil {
		w.t.Fatal(err)
	}
	if plan.longest != want {
		w.t.Errorf("%s plans an outage of %s, want %s", action, plan.longest, want)
	}
}

func TestTheOutageIsEndlessWhileThePrimaryRuns(t *testing.T) {
	for _, action := range []string{"stop-check", "destroy-check"} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.wantOutage(action, runner.EndlessOutage)
			w.mustRun("cluster:stop-begin patroni:stop-pause")
			w.db1.hasPatroni, w.db2.hasPatroni = false, false
			w.wantOutage(action, runner.EndlessOutage)
			w.mustRun(stop)
			w.wantOutage(action, 0)
		})
	}
}

func TestDestroyTakesUnreadableSessionsForClients(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sessions = "FATAL: sorry, too many clients already"
		w.wantRefusal(w.run(destroy), "db1", "-e force=true")
		w.wantLeader("db1")
	})
}

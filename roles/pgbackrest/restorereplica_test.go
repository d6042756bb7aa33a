package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

const (
	guideKey     = "/pgrun/orders/restore-replicas/guide"
	answerKey    = "/pgrun/orders/restore-replicas/of/db2"
	replicaGuide = `{"began":"2026-11-20T10:00:00Z","backup":{"label":"20261221-010003F"},"archives":[1],`
	forkGuide    = replicaGuide + `"phase":3,"fork":{"system":"` + archivedSystem + `","timeline":2,"at":150994944}}`
	replicaOld   = presentData + ".before-20261120-100000"
	serverBinary = "/usr/lib/postgresql/17/bin/postgres"
)

// replicaHost is db2, which has copied and replayed in a restore by db1.
type replicaHost struct {
	*restoreHost
	reaches int // the timeline on which the replay to the fork ends
}

func newReplicaHost(t *testing.T) *replicaHost {
	r := &replicaHost{restoreHost: newRestoreHost(t, map[string]string{"latest": "true"}), reaches: 2}
	r.store.Put(planKey, latestPlan, 0)
	r.store.Put(guideKey, replicaGuide+`"phase":1,"stop":83886176}`, 0)
	r.Answer(func(modules.Command) (string, error) {
		timeline := 1
		if strings.Contains(r.Log(), "recovery_target_timeline=2") {
			timeline = r.reaches
		}
		return fmt.Sprintf("Database system identifier: %s\nMin recovery ending loc's timeline: %d\n",
			archivedSystem, timeline), nil
	}, "/usr/lib/postgresql/17/bin/pg_controldata")
	removeTree := func(dir string) {
		for _, file := range []string{"/PG_VERSION", "/global/pg_control", "/global", "/recovery.signal", "/standby.signal",
			"/pg_wal/00000002.history", "/pg_wal", ""} {
			r.Delete(dir + file)
		}
	}
	r.Answer(func(c modules.Command) (string, error) { removeTree(c.Argv[len(c.Argv)-1]); return "", nil }, "rm")
	r.Answer(func(c modules.Command) (string, error) {
		from, to := c.Argv[len(c.Argv)-2], c.Argv[len(c.Argv)-1]
		for _, file := range []string{"/PG_VERSION", "/pg_wal/00000002.history"} {
			r.Put(to+file, r.Content(from+file))
		}
		removeTree(from)
		return "", nil
	}, "mv")
	return r
}

func (r *replicaHost) prepare() {
	r.t.Helper()
	time.AfterFunc(time.Minute, func() { r.store.Put(guideKey, replicaGuide+`"phase":2,"stop":83886176}`, 0) })
	if err := r.runOn("db2", "prepare", false); err != nil {
		r.t.Fatalf("%v\n%s", err, r.Log())
	}
}

func TestReplicaReplaysOnlyAsFarAsItIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicaHost(t)
		r.prepare()
		r.prepare()
		for _, option := range []string{
			"--set=20261221-010003F", "/postgres -D", "target_action=shutdown",
			"inclusive=off -c recovery_target_lsn=0/5000060",
		} {
			if strings.Count(r.Log(), option) != 2 { // the unit's stub logs it again
				t.Errorf("%q was not used once:\n%s", option, r.Log())
			}
		}
		if got := r.store.Value(answerKey); got != "ready" {
			t.Errorf("the replica is %q", got)
		}
	})
}

func TestSlowReplicaDoesNotDelayTheRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newReplicaHost(t), time.Now()
		r.Answer(func(modules.Command) (string, error) {
			r.SetUnit(modules.Unit{Name: restoreFilesUnit, ActiveState: "activating"})
			return "", nil
		}, "systemd-run", "--no-block")
		r.prepare()
		if took := time.Since(began); took > 2*time.Minute || r.output != "" || strings.Contains(r.Log(), "job stop") {
			t.Errorf("after %s: %s\n%s", took, r.output, r.Log())
		}
	})
}

func TestReplicaKeepsAFailedCopyUnlessItsDiskIsFull(t *testing.T) {
	for cause, want := range map[string]string{"no route to host": "restored", "No space left on device": ""} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplicaHost(t)
			r.Fail(1, cause, "pgbackrest", "restore")
			r.prepare()
			r.wantReported(cause)
			if r.Content(restoredData+"/PG_VERSION") != want || r.Content(presentData+"/PG_VERSION") != "present" ||
				r.store.Value(answerKey) != "unable" {
				t.Errorf("%s:\n%s", cause, r.Log())
			}
		})
	}
}

func TestReplicaStartsOnlyOnAVerifiedCopy(t *testing.T) {
	for name, x := range map[string]struct {
		change    func(*replicaHost)
		data, old string
	}{
		"verified":       {func(*replicaHost) {}, "restored", "present"},
		"keep=leader":    {func(r *replicaHost) { r.cluster.Given["keep"] = "leader" }, "restored", ""},
		"replicas=after": {func(r *replicaHost) { r.cluster.Given["replicas"] = "after" }, "", "present"},
		"old timeline":   {func(r *replicaHost) { r.reaches = 1 }, "", "present"},
		"replay fails":   {func(r *replicaHost) { r.Fail(1, "FATAL", serverBinary) }, "", "present"},
		"another fork": {func(r *replicaHost) {
			r.Put(restoredData+"/pg_wal/00000002.history", "1\t0/8000000\tother\n")
		}, "", "present"},
		"another restore":    {func(r *replicaHost) { r.Put(restoredData+".replica", "2026-01-01") }, "", "present"},
		"an earlier release": {func(r *replicaHost) { r.store.Put(guideKey, "{}", 0) }, "", "present"},
		"killed after the swap": {func(r *replicaHost) {
			r.cluster.Given["keep"] = "leader"
			r.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "not-found"})
			if r.runOn("db2", "follow", false) == nil || r.Content(replicaOld+"/PG_VERSION") != "present" {
				r.t.Errorf("the old data must stay until the replica runs:\n%s", r.Log())
			}
			r.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", UnitFileState: "disabled"})
		}, "restored", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplicaHost(t)
			r.prepare()
			r.stopServer()
			r.store.Put(planKey, strings.Replace(latestPlan, "}", `,"replaced":true}`, 1), 0)
			r.store.Put(guideKey, forkGuide, 0)
			x.change(r)
			err := r.runOn("db2", "follow", false)
			data, old := r.Content(presentData+"/PG_VERSION"), r.Content(replicaOld+"/PG_VERSION")
			if left := fmt.Sprint(r.Tree("/var/lib/postgresql")); data != x.data || old != x.old ||
				strings.Contains(left, ".restored") || err != nil {
				t.Errorf("%s: %v: data %q, old data %q in %s\n%s", name, err, data, old, left, r.output)
			}
		})
	}
}

func TestStrictClusterServesUntilAReplicaHasItsCopy(t *testing.T) {
	for answer, refusal := range map[string]string{"ready": "", "unable": "no replica that can become synchronous"} {
		synctest.Test(t, func(t *testing.T) {
			r, began := newRestoreHost(t, map[string]string{"latest": "true"}), time.Now()
			r.store.Put("/service/orders/config", `{"synchronous_mode_strict":true}`, 0)
			time.AfterFunc(time.Hour, func() { r.store.Put(answerKey, answer, 0) })
			wantRefusal(t, answer, r.runActions("prepare"), refusal)
			if guide := r.store.Value(guideKey); time.Since(began) < time.Hour || !strings.Contains(guide, `"phase":2`) {
				t.Errorf("%s: after %s: %s", answer, time.Since(began), guide)
			}
		})
	}
}

func TestRestoreLeavesCoresToAServer(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*restoreHost)
		want   int
	}{
		"serving":   {func(*restoreHost) {}, 8},
		"down":      {(*restoreHost).stopServer, 16},
		"new hosts": {func(r *restoreHost) { r.presentSystem = "1" }, 16},
	} {
		r := newRestoreHost(t, anHourAgo())
		x.change(r)
		r.Fail(1, "that is enough", "pgbackrest", "restore")
		target, _ := r.cluster.Target(t, "db1", "pgbackrest", r.Host, false)
		target.Facts.CPUs = 16
		err := r.cluster.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target)
		if !strings.Contains(r.Log(), fmt.Sprintf("--process-max=%d ", x.want)) {
			t.Errorf("%s: %v\n%s", name, err, r.Log())
		}
	}
}

// Without a target, a stale file in pg_wal would pass for the end of the archive.
func TestOnlyAReplayToATargetReusesItsWAL(t *testing.T) {
	for reuses, target := range map[bool]map[string]string{true: anHourAgo(), false: {"latest": "true"}} {
		r := newRestoreHost(t, target)
		r.Put(restoredData+"/postgresql.auto.conf", "# restore_command = 'old'\nrestore_command = 'get %f'\n")
		wantRefusal(t, "replay", r.runActions("prepare", "end-recovery"), "")
		if strings.Contains(r.Log(), "pg_wal/%f || exit 1;; esac; get %f") != reuses {
			t.Errorf("%v:\n%s", target, r.Log())
		}
	}
}

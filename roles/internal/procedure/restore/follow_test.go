package restore

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
)

// Only this value deletes data.
func TestOnlyKeepLeaderDeletesReplicaData(t *testing.T) {
	for value, want := range map[string]bool{"leader": true, "": false, "all": false, "Leader": false} {
		if got := restorekit.ParseRequest(map[string]string{"keep": value}).DeletesReplicaData; got != want {
			t.Errorf("keep=%s deletes: %t", value, got)
		}
	}
}

// A replica without a copy makes room for Patroni. Wherever that is interrupted, the next run completes it.
func TestInterruptedReplicaKeepsItsOldData(t *testing.T) {
	for n, ended := 0, false; !ended; n++ {
		d := twoClusters(t)
		if ended = d.runStep(d.j.moveOrDeleteOldData(), n); ended {
			ended = d.runStep(d.j.clearExternalDirs(), d.left)
		}
		d.runStep(d.j.moveOrDeleteOldData(), -1)
		d.runStep(d.j.clearExternalDirs(), -1)
		d.wantConsistent(d.j.plan.Former(""), "data")
		d.wantEmpty(d.j.wal, "/ts/both", "/ts/former")
	}
}

func TestKeepLeaderDeletesOnlyTheOldData(t *testing.T) {
	const earlier = pgdata + ".before-20200101-000000/whose"
	for _, hasCopy := range []bool{true, false} {
		for n, ended := 0, false; !ended; n++ {
			d := twoClusters(t)
			d.j.request.DeletesReplicaData = true
			d.Put(earlier, "an earlier restore's")
			suffix := restorekit.RestoredSuffix
			if hasCopy {
				suffix = ""
				d.runStep(d.j.swapStep(), -1)
			}
			// cleanUp repeats the step only while the old data exists.
			if ended = d.runStep(d.j.moveOrDeleteOldData(), n); !ended {
				d.runStep(d.j.moveOrDeleteOldData(), -1)
			}
			d.wantConsistent(suffix, "data"+restorekit.RestoredSuffix)
			tree := strings.Join(d.Tree("/"), "\n")
			if strings.Contains(tree, d.j.plan.Former("")) || d.Content(earlier) == "" {
				t.Fatalf("with a copy: %t; after an interruption at command %d, this is left:\n%s", hasCopy, n, tree)
			}
		}
	}
}

func TestOldDataOfARunningServerStays(t *testing.T) {
	d := twoClusters(t)
	d.j.request.DeletesReplicaData = true
	d.Put(pgdata+"/postmaster.pid", "4711\n")
	d.Put("/proc/4711/comm", "postgres\n")
	change, err := d.j.moveOrDeleteOldData().Check(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	if err := change.Apply(t.Context(), d); err == nil {
		t.Error("the step succeeds")
	}
	d.wantConsistent("", "data")
}

func TestCleanUpNeverTouchesTheLiveData(t *testing.T) {
	d := twoClusters(t)
	c := &replicaCopy{job: cloneOn(d, nil).job}
	c.request.DeletesReplicaData = true
	if err := c.cleanUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.wantConsistent("", "data")
}

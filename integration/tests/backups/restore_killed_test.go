//go:build integration

package backups

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreKilledAtEveryStep kills the controller at each step of a restore, and the resumed run at the next step.
// Afterwards the cluster has either the target's data or all of its old data, never a mix. Each round uses a different
// kind of target.
func TestRestoreKilledAtEveryStep(t *testing.T) {
	t.Parallel()
	c := withBackups(t, "restore-steps")
	if t.Run("restored", func(t *testing.T) { killRestores(t, c) }) {
		c.Site(t).WantUnchanged(t, len(c.Hosts))
	}
}

// TestUndoKilledAtEveryStep does the same to restore-undo.yml. checkMissingProgram shares its cluster, and comes first
// because it counts the failures of archiving.
func TestUndoKilledAtEveryStep(t *testing.T) {
	t.Parallel()
	c := withBackups(t, "undo-steps")
	if t.Run("missing program", func(t *testing.T) { checkMissingProgram(t, c) }) &&
		t.Run("rolled back", func(t *testing.T) { killRollbacks(t, c) }) &&
		t.Run("resumed after a killed rollback", func(t *testing.T) { resumeAfterKilledRollback(t, c) }) &&
		t.Run("left by an earlier release", func(t *testing.T) { resumeFormerRestores(t, c) }) {
		c.Site(t).WantUnchanged(t, len(c.Hosts))
	}
}

// procedure describes a resumable procedure for these tests.
type procedure struct {
	name, playbook string
	unblockedAt    string // from this step on, other runs are allowed again
}

func restoreProcedure() procedure { return procedure{"restore", "restore.yml", "finish"} }

// newKiller returns a killer for the runs of a procedure, which skips the kill points in spares. After a kill it checks
// that other runs are refused, once for each step found in the procedure state.
func newKiller(c *harness.Cluster, p procedure, spares ...string) *harness.Killer {
	k := &harness.Killer{Hit: map[string]bool{}, MaxKills: 10} // a client writes for at most 15 minutes
	for _, moment := range spares {
		k.Hit[moment] = true
	}
	checked := map[string]bool{"": true, p.unblockedAt: true}
	k.AfterKill = func(t *testing.T) {
		var stored struct{ Journal struct{ Step string } }
		if text := accessProcedureState(t, c, "get", "--print-value-only"); strings.TrimSpace(text) != "" {
			harness.Must(t, json.Unmarshal([]byte(text), &stored))
		}
		if step := stored.Journal.Step; !checked[step] {
			checked[step] = true
			checkOtherRunsRefused(t, c, p)
		}
	}
	return k
}

// accessProcedureState runs an etcdctl subcommand on the key of the procedure state.
func accessProcedureState(t *testing.T, c *harness.Cluster, subcommand string, args ...string) string {
	t.Helper()
	return harness.Etcdctl(t, c.Host("vote1"), append([]string{subcommand, "/pgrun/minimum/restore"}, args...)...)
}

// checkOtherRunsRefused checks that conflicting runs are refused during a procedure, and that pgrun status shows it.
func checkOtherRunsRefused(t *testing.T, c *harness.Cluster, p procedure) {
	t.Helper()
	for _, args := range [][]string{
		{"rolling-upgrade.yml"}, {"remove-node.yml", "-e", "host=db2"},
		{"rotate-ca.yml", "-i", filepath.Join(c.Dir, "next.yml")}, {"site.yml", "--check", "-l", "db2"},
	} {
		args = append([]string{args[0], "-i", c.Inventory()}, args[1:]...)
		harness.Run(t, args...).Want(t, harness.ExitRefused).WantOutput(t, "run "+p.playbook+" again")
	}
	harness.Run(t, "status", "-i", c.Inventory()).WantOutput(t, p.name+" is in progress at step")
}

// resumeFormerRestores rolls back one restore and resumes another, with the etcd state that an earlier release would
// have written.
func resumeFormerRestores(t *testing.T, c *harness.Cluster) {
	left := func(table string) *restore {
		r := beginRestore(t, c, table, toTime)
		k := &harness.Killer{Hit: map[string]bool{}, Only: "members stop ends"}
		if _, killed := k.Run(t, true, r.args...); killed == "" {
			t.Fatal("the restore finished before the kill")
		}
		c.AwaitUnlocked(t)
		var stored map[string]json.RawMessage
		harness.Must(t, json.Unmarshal([]byte(accessProcedureState(t, c, "get", "--print-value-only")), &stored))
		delete(stored, "journal")
		plan, err := json.Marshal(stored)
		harness.Must(t, err)
		accessProcedureState(t, c, "put", string(plan))
		checkOtherRunsRefused(t, c, restoreProcedure())
		return r
	}
	r := left("former_undone")
	harness.Run(t, "restore-undo.yml", "-i", c.Inventory()).Want(t, 0)
	r.AwaitWrites(t, time.Minute)
	r.Finish(t, "restore rolled back", 10*time.Minute)
	c.CheckHealthy(t)

	r = left("former_continued")
	r.checkRestored(t, (&harness.Killer{OnEvent: r.recordEvent}).RunUntilDone(t, c, r.args...))
}

// withBackups builds the example bare-minimum, with backups on the etcd-only host.
func withBackups(t *testing.T, name string) *harness.Cluster {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text := harness.ReadExample(t, "bare-minimum") + "    backup:\n      hosts: {vote1: {}}\n"
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	harness.WriteFile(t, c.Dir+"/group_vars/etcd.yml", "pgbackrest: {cipher_pass: a password of many characters}\n")
	c.Site(t).Want(t, 0)
	harness.Run(t, "init", "--next", c.Dir+"/starter.yml").Want(t, 0) // so that rotate-ca.yml gets as far as the hosts
	harness.WriteFile(t, c.Dir+"/next.yml",
		"all: {vars: {pki: {next_certificate: !file next.crt, next_key: !file secrets/next.key}}}\n")
	return c
}

func killRestores(t *testing.T, c *harness.Cluster) {
	// The last play deletes the plan; after that, the same command would start a new restore.
	k := newKiller(c, restoreProcedure(), "close the procedure: plan in etcd ends", "close the procedure ends")
	targets := []struct {
		table  string
		target func(*testing.T, *harness.Cluster) []string
	}{
		{"to_time", toTime}, {"to_xid", toTransaction}, {"to_lsn", toPosition},
		{"to_name", toPoint}, {"to_set", toBackup}, {"to_time_again", toTime},
	}
	// A round that has kills to spare has found no further point up to the end of the last play.
	const maxRounds = 15
	for round, kills := 0, 0; round < len(targets) || kills == k.MaxKills; round++ {
		if round == maxRounds {
			t.Fatalf("the kill points do not end: %v", k.Hit)
		}
		x, before := targets[min(round, len(targets)-1)], len(k.Hit)
		table := fmt.Sprintf("%s_%d", x.table, round)
		if !t.Run(table, func(t *testing.T) {
			r := beginRestore(t, c, table, x.target)
			k.OnEvent = r.recordEvent
			r.checkRestored(t, k.RunUntilDone(t, c, r.args...))
		}) {
			return // the next round depends on this one
		}
		kills = len(k.Hit) - before
	}
}

// killRollbacks rolls back restores that were killed at different points, and kills the rollbacks too.
func killRollbacks(t *testing.T, c *harness.Cluster) {
	undo := newKiller(c, restoreProcedure())
	for i, at := range []string{
		"copy of the backup", "members stop ends", "start the leader on the restored data begins", "end of the recovery ends",
	} {
		if !t.Run(at, func(t *testing.T) {
			r := beginRestore(t, c, fmt.Sprintf("undone_%d", i+1), toTime)
			k := &harness.Killer{Hit: map[string]bool{}, Only: at, OnEvent: r.recordEvent}
			if _, killed := k.Run(t, true, r.args...); killed == "" {
				t.Fatal("the restore finished before the kill")
			}
			c.AwaitUnlocked(t)
			ended := undo.RunUntilDone(t, c, "restore-undo.yml", "-i", c.Inventory())
			if ended.Code == harness.ExitRefused { // the workers replaced the data before they exited
				r.checkRestored(t, k.RunUntilDone(t, c, r.args...))
				return
			}
			ended.Want(t, 0)
			r.AwaitWrites(t, time.Minute)
			r.Finish(t, "restore rolled back", 10*time.Minute)
			c.CheckHealthy(t)
		}) {
			return
		}
	}
}

// resumeAfterKilledRollback resumes a partly rolled back restore, when a leader already runs on the old data again.
func resumeAfterKilledRollback(t *testing.T, c *harness.Cluster) {
	r := beginRestore(t, c, "half_undone", toTime)
	for _, x := range []struct {
		at   string
		args []string
	}{
		{"start the leader on the restored data begins", r.args},
		{"the first member starts ends", []string{"restore-undo.yml", "-i", c.Inventory()}},
	} {
		k := &harness.Killer{Hit: map[string]bool{}, Only: x.at}
		if _, killed := k.Run(t, true, x.args...); killed == "" {
			t.Fatalf("not killed: %s", x.at)
		}
		c.AwaitUnlocked(t)
	}
	k := &harness.Killer{OnEvent: r.recordEvent}
	r.checkRestored(t, k.RunUntilDone(t, c, r.args...))
}

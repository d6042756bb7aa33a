//go:build integration

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreKilledAtEveryStep kills the controller at each step of a restore, and the run that goes on with it at the next. In the
// end the cluster has the data of the target, or all that it had, and never anything between. Each round restores to another kind
// of target.
func TestRestoreKilledAtEveryStep(t *testing.T) {
	t.Parallel()
	c := withBackups(t, "restore-steps")
	if t.Run("restored", c.killedRestores) {
		c.site(t).unchanged(t, len(c.Hosts))
	}
}

// TestUndoKilledAtEveryStep does the same to the runs that give a restore up.
func TestUndoKilledAtEveryStep(t *testing.T) {
	t.Parallel()
	c := withBackups(t, "undo-steps")
	if t.Run("given up", c.killedUndos) && t.Run("given up, and not", c.killedUndoRestored) {
		c.site(t).unchanged(t, len(c.Hosts))
	}
}

// withBackups builds the example bare-minimum, with backups on the host that only votes.
func withBackups(t *testing.T, name string) *cluster {
	t.Helper()
	c := hosts(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text := string(read(t, "../playbooks/examples/bare-minimum.yml")) + "    backup:\n      hosts: {vote1: {}}\n"
	must(t, c.Describe(t.Context(), binary(t), text))
	write(t, c.Dir+"/group_vars/etcd.yml", "pgbackrest: {cipher_pass: a password of many characters}\n")
	c.site(t).want(t, 0)
	return c
}

func (c *cluster) killedRestores(t *testing.T) {
	// In the end the plan is gone: then the same command is another restore.
	over := map[string]bool{"it is over: plan in etcd ends": true, "it is over ends": true}
	k := &killer{hit: over, most: 10} // a client writes for a quarter of an hour at most
	for _, x := range []struct {
		table  string
		target func(*testing.T, *cluster) []string
	}{
		{"to_time", toTime}, {"to_xid", toTransaction}, {"to_lsn", toPosition}, {"to_name", toPoint}, {"to_set", toBackup}, {"to_time_again", toTime},
	} {
		if !t.Run(x.table, func(t *testing.T) {
			r := c.beginsRestore(t, x.table, x.target)
			k.seen = r.saw
			r.restored(t, k.goesOn(t, c, r.args...))
		}) {
			return // the next rests on it
		}
	}
}

// killedUndos gives restores up that were killed at different moments, and kills the runs that do so.
func (c *cluster) killedUndos(t *testing.T) {
	undo := &killer{hit: map[string]bool{}, most: 10}
	for i, at := range []string{"copy of the backup", "members stop ends", "the restored data leads begins", "end of the recovery ends"} {
		if !t.Run(at, func(t *testing.T) {
			r := c.beginsRestore(t, fmt.Sprintf("undone_%d", i+1), toTime)
			k := &killer{hit: map[string]bool{}, only: at, seen: r.saw}
			if _, killed := k.run(t, true, r.args...); killed == "" {
				t.Fatal("the restore has ended")
			}
			c.unlocked(t)
			ended := undo.goesOn(t, c, "restore-undo.yml", "-i", c.Inventory())
			if ended.code == gateRefused { // the data was replaced before the workers ended
				r.restored(t, k.goesOn(t, c, r.args...))
				return
			}
			ended.want(t, 0)
			r.flows(t, time.Minute)
			r.end(t, "restore given up", 10*time.Minute)
			c.well(t)
		}) {
			return
		}
	}
}

// killedUndoRestored goes on with a restore that was half given up: the former data leads again by then.
func (c *cluster) killedUndoRestored(t *testing.T) {
	r := c.beginsRestore(t, "half_undone", toTime)
	for _, x := range []struct {
		at   string
		args []string
	}{{"the restored data leads begins", r.args}, {"the first member starts ends", []string{"restore-undo.yml", "-i", c.Inventory()}}} {
		k := &killer{hit: map[string]bool{}, only: x.at}
		if _, killed := k.run(t, true, x.args...); killed == "" {
			t.Fatalf("not killed: %s", x.at)
		}
		c.unlocked(t)
	}
	k := &killer{seen: r.saw}
	r.restored(t, k.goesOn(t, c, r.args...))
}

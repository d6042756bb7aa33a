//go:build integration

package integration

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreKilledAtEveryStep kills the controller at each step of a restore, and the run that goes on with it at the
// next. In the end the cluster has the data of the target, or all that it had, and never anything between. Each round
// restores to another kind of target.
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
	if t.Run("given up", c.killedUndos) && t.Run("given up, and not", c.killedUndoRestored) &&
		t.Run("left by a former release", c.formerRestores) {
		c.site(t).unchanged(t, len(c.Hosts))
	}
}

// procedure is what the tests need to know of one.
type procedure struct {
	name, playbook string
	whole          string // the step from which other runs go on
}

func restoreProcedure() procedure { return procedure{"restore", "restore.yml", "finish"} }

// killerOf returns a killer for the runs of a procedure, which spares them at some moments. After a kill it checks
// that other runs are refused, once for each step at which the journal is found.
func (c *cluster) killerOf(p procedure, spares ...string) *killer {
	k := &killer{hit: map[string]bool{}, most: 10} // a client writes for a quarter of an hour at most
	for _, moment := range spares {
		k.hit[moment] = true
	}
	checked := map[string]bool{"": true, p.whole: true}
	k.after = func(t *testing.T) {
		var stored struct{ Journal struct{ Step string } }
		if text := c.journal(t, "get", "--print-value-only"); strings.TrimSpace(text) != "" {
			must(t, json.Unmarshal([]byte(text), &stored))
		}
		if step := stored.Journal.Step; !checked[step] {
			checked[step] = true
			c.refusesOthers(t, p)
		}
	}
	return k
}

// journal runs etcdctl with the key of the journal.
func (c *cluster) journal(t *testing.T, verb string, args ...string) string {
	t.Helper()
	return etcdctl(t, c.Host("vote1"), append([]string{verb, "/pgrun/minimum/restore"}, args...)...)
}

// etcdctl asks the member of etcd on a host, with TLS.
func etcdctl(t *testing.T, h *lab.Host, args ...string) string {
	t.Helper()
	return on(t, h, append([]string{
		"etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/ssl/pgrun/ca.crt",
		"--cert=/etc/ssl/pgrun/pgrun.crt", "--key=/etc/ssl/pgrun/pgrun.key",
	}, args...)...)
}

// refusesOthers holds when the runs that would disturb an open procedure are refused, and the status shows it.
func (c *cluster) refusesOthers(t *testing.T, p procedure) {
	t.Helper()
	for _, args := range [][]string{
		{"rolling-upgrade.yml"}, {"remove-node.yml", "-e", "host=db2"},
		{"rotate-ca.yml", "-i", filepath.Join(c.Dir, "next.yml")}, {"site.yml", "--check", "-l", "db2"},
	} {
		args = append([]string{args[0], "-i", c.Inventory()}, args[1:]...)
		pgrun(t, args...).want(t, gateRefused).says(t, "run "+p.playbook+" again")
	}
	pgrun(t, "status", "-i", c.Inventory()).says(t, p.name+" is open at its step")
}

// formerRestores gives up one restore and continues another, of which etcd has only what a former release wrote.
func (c *cluster) formerRestores(t *testing.T) {
	left := func(table string) *restore {
		r := c.beginsRestore(t, table, toTime)
		k := &killer{hit: map[string]bool{}, only: "members stop ends"}
		if _, killed := k.run(t, true, r.args...); killed == "" {
			t.Fatal("the restore has ended")
		}
		c.unlocked(t)
		var stored map[string]json.RawMessage
		must(t, json.Unmarshal([]byte(c.journal(t, "get", "--print-value-only")), &stored))
		delete(stored, "journal")
		plan, err := json.Marshal(stored)
		must(t, err)
		c.journal(t, "put", string(plan))
		c.refusesOthers(t, restoreProcedure())
		return r
	}
	r := left("former_undone")
	pgrun(t, "restore-undo.yml", "-i", c.Inventory()).want(t, 0)
	r.flows(t, time.Minute)
	r.end(t, "restore given up", 10*time.Minute)
	c.well(t)

	r = left("former_continued")
	r.restored(t, (&killer{seen: r.saw}).goesOn(t, c, r.args...))
}

// withBackups builds the example bare-minimum, with backups on the host that only votes.
func withBackups(t *testing.T, name string) *cluster {
	t.Helper()
	c := hosts(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text := string(read(t, "../playbooks/examples/bare-minimum.yml")) + "    backup:\n      hosts: {vote1: {}}\n"
	must(t, c.Describe(t.Context(), binary(t), text))
	write(t, c.Dir+"/group_vars/etcd.yml", "pgbackrest: {cipher_pass: a password of many characters}\n")
	c.site(t).want(t, 0)
	pgrun(t, "init", "--next", c.Dir+"/starter.yml").want(t, 0) // for a rotate-ca.yml that gets as far as the hosts
	write(t, c.Dir+"/next.yml",
		"all: {vars: {pki: {next_certificate: !file next.crt, next_key: !file secrets/next.key}}}\n")
	return c
}

func (c *cluster) killedRestores(t *testing.T) {
	// In the end the plan is gone: then the same command is another restore.
	k := c.killerOf(restoreProcedure(), "it is over: plan in etcd ends", "it is over ends")
	for _, x := range []struct {
		table  string
		target func(*testing.T, *cluster) []string
	}{
		{"to_time", toTime}, {"to_xid", toTransaction}, {"to_lsn", toPosition},
		{"to_name", toPoint}, {"to_set", toBackup}, {"to_time_again", toTime},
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
	undo := c.killerOf(restoreProcedure())
	for i, at := range []string{
		"copy of the backup", "members stop ends", "the restored data leads begins", "end of the recovery ends",
	} {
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
	}{
		{"the restored data leads begins", r.args},
		{"the first member starts ends", []string{"restore-undo.yml", "-i", c.Inventory()}},
	} {
		k := &killer{hit: map[string]bool{}, only: x.at}
		if _, killed := k.run(t, true, x.args...); killed == "" {
			t.Fatalf("not killed: %s", x.at)
		}
		c.unlocked(t)
	}
	k := &killer{seen: r.saw}
	r.restored(t, k.goesOn(t, c, r.args...))
}

//go:build integration

package slow

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	restorePort        = 8432 // pgBackRest's
	restoreRate        = 500_000
	restoreCopyGauge   = "copy of the backup"
	restoreReplayGauge = "replay of WAL"
)

// restoreLab is the example bare-minimum, with backups on the etcd-only host.
type restoreLab struct{ *harness.Cluster }

func startRestoreLab(t *testing.T, name string, megabytes int) restoreLab {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text := harness.ReadExample(t, "bare-minimum") + "    backup:\n      hosts: {vote1: {}}\n"
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	harness.WriteFile(t, c.Dir+"/group_vars/etcd.yml", "pgbackrest: {cipher_pass: a password of many characters}\n")
	c.Site(t).Want(t, 0)
	addNoise(t, c.Leader(t), 1, megabytes)
	harness.AppSQL(t, c.Leader(t), "VACUUM FREEZE noise") // or autovacuum writes it all to the WAL at some later time
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	return restoreLab{c}
}

// addNoise writes batches of rows that cannot be compressed, and ends a WAL segment after each.
func addNoise(t *testing.T, h *lab.Host, batches, megabytes int) {
	t.Helper()
	harness.AppSQL(t, h, fmt.Sprintf(`DO $$BEGIN CREATE TABLE IF NOT EXISTS noise (b bytea);
FOR i IN 1..%d LOOP
  INSERT INTO noise SELECT (SELECT string_agg(sha512(float8send(random())), '') FROM generate_series(n, n + 14))
    FROM generate_series(1, %d000) n;
  COMMIT; PERFORM pg_switch_wal();
END LOOP; END$$`, batches, megabytes))
}

func (c restoreLab) restoreArgs(target string, more ...string) []string {
	return append([]string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", target}, more...)
}

func (c restoreLab) startRestore(t *testing.T, target string) *slowlab.Run {
	return slowlab.Start(t, c.restoreArgs(target)...)
}

func (c restoreLab) startClient(t *testing.T, table string) *harness.Traffic {
	e := c.PrintedEndpoint(t)
	e.Patience = 0
	return harness.WriteTo(t, e, table)
}

// killDuringJob kills the controller, which must free the hosts although the work is not done.
func killDuringJob(t *testing.T, c *harness.Cluster, r *slowlab.Run) {
	t.Helper()
	harness.Must(t, r.Cmd.Process.Kill())
	r.Wait(t)
	began := time.Now()
	c.AwaitUnlocked(t)
	harness.CheckGap(t, "the locks after a kill", time.Since(began), 5*time.Second)
}

func wantNoChangeOf(t *testing.T, r harness.Result, step string) {
	t.Helper()
	if changes := strings.Join(r.Changes(), "\n"); strings.Contains(changes, step) {
		t.Errorf("%q was done again:\n%s", step, changes)
	}
}

func TestSlowRestores(t *testing.T) {
	t.Parallel()
	c := startRestoreLab(t, "slow-restores", 160) // the copy must outlast three runs, whose checks queue behind it
	for _, row := range []struct {
		name string
		run  func(*testing.T)
	}{{"copy", c.abandonSlowCopy}, {"archiver and replay", c.restorePastTarget}, {"strict mode", c.restoreStrictly}} {
		if !t.Run(row.name, row.run) {
			for _, h := range c.Databases() {
				t.Log(harness.Exec(t, h, "journalctl", "--lines=40"))
			}
			c.AwaitUnlocked(t)
			harness.Run(t, "restore-undo.yml", "-i", c.Inventory()).Want(t, 0)
		}
	}
}

func (c restoreLab) abandonSlowCopy(t *testing.T) {
	leader, client := c.Leader(t), c.startClient(t, "undone")
	slowlab.LimitRateTo(t, c.Host("vote1"), leader, restorePort, restoreRate)
	r := c.startRestore(t, "latest=true")
	r.AwaitOutlasted(t, restoreCopyGauge)
	killDuringJob(t, c.Cluster, r)
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, restoreCopyGauge+": ", " MB of ")
	harness.Run(t, c.restoreArgs("lsn=0/1")...).Want(t, harness.ExitRefused).WantMentions(t, "another target")

	r = c.startRestore(t, "latest=true")
	r.AwaitGauge(t, restoreCopyGauge)
	t.Log("joined at", r.Readings(restoreCopyGauge)[0].Why)
	thaw := slowlab.Freeze(t, leader, "pgbackrest.* restore")
	wantNoChangeOf(t, r.WantStandstill(t, 2, "a signal has stopped process"), "copy of the backup in")
	thaw()

	r = c.startRestore(t, "latest=true")
	r.AwaitGauge(t, restoreCopyGauge)
	harness.Exec(t, leader, "systemctl", "stop", "pgrun-restore-files")
	r.Wait(t).Want(t, 2).WantMentions(t, "was stopped or killed")

	r = c.startRestore(t, "latest=true")
	r.AwaitGauge(t, restoreCopyGauge)
	harness.Must(t, r.Cmd.Process.Signal(os.Interrupt))
	r.Wait(t).WantMentions(t, "the copy of the backup goes on", "restore-undo.yml")
	harness.Run(t, "restore-undo.yml", "-i", c.Inventory()).Want(t, 0).
		WantMentions(t, "stopped pgrun-restore-files.service")
	for _, h := range c.Databases() {
		if left := harness.Exec(t, h, "find", "/var/lib/postgresql", "-maxdepth", "2", "-name", "*.restored*"); left != "" {
			t.Errorf("the undo has left %s on %s", left, h.Name)
		}
	}
	client.Finish(t, "restore rolled back", 10*time.Second)
}

func (c restoreLab) restorePastTarget(t *testing.T) {
	leader, client := c.Leader(t), c.startClient(t, "moment")
	addNoise(t, leader, 30, 1)
	moment := time.Now()
	harness.SQL(t, leader, "SELECT pg_current_xact_id()")
	c.AwaitArchived(t, harness.SwitchWAL(t, leader))
	liftArchiver := slowlab.LimitRate(t, leader, restorePort, restoreRate)
	addNoise(t, leader, 60, 1)

	r := c.startRestore(t, "latest=true")
	r.AwaitOutlasted(t, "archiving of WAL")
	thawArchiver := slowlab.Freeze(t, leader, "^postgres: minimum: archiver|archive-push")
	r.WantStandstill(t, 2, "a signal has stopped process")
	liftArchiver()

	r = c.startRestore(t, harness.TimeTarget(moment)) // which needs none of the WAL that waits
	r.Await(t, "the replay", func() bool {
		return len(r.Select(func(e slowlab.Event) bool { return e.Step == "WAL of the restored data" })) > 0
	})
	liftReplay := slowlab.LimitRateTo(t, c.Host("vote1"), leader, restorePort, restoreRate)
	r.AwaitOutlasted(t, restoreReplayGauge)
	thaw := slowlab.Freeze(t, leader, "^postgres: minimum: startup")
	r.WantStandstill(t, 2, "a signal has stopped process", "(startup)")
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, restoreReplayGauge+": ")

	r = c.startRestore(t, harness.TimeTarget(moment))
	r.AwaitGauge(t, restoreReplayGauge)
	thaw()
	liftReplay()
	r.AwaitGauge(t, "WAL to archive")
	client.Finish(t, "before the members stop", 10*time.Second)
	thawArchiver()
	wantNoChangeOf(t, r.Wait(t).Want(t, 0), "WAL of the restored data")
	c.CheckRowsUntil(t, client, moment)
}

func (c restoreLab) restoreStrictly(t *testing.T) {
	harness.WriteFile(t, c.Dir+"/group_vars/postgres.yml",
		"patroni: {synchronous_mode: on, synchronous_mode_strict: true}\n")
	c.Site(t).Want(t, 0)
	leader, client := c.Leader(t), c.startClient(t, "strictly")
	harness.Run(t, c.restoreArgs("latest=true", "--check")...).WantMentions(t, "until a replica has started on its copy")
	harness.Run(t, c.restoreArgs("latest=true", "--check", "-e", "replicas=after")...).
		WantMentions(t, "commits wait until a replica has copied")
	replica := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })[0]
	lift := slowlab.LimitRateTo(t, c.Host("vote1"), replica, restorePort, restoreRate)
	r := c.startRestore(t, "latest=true")
	r.AwaitOutlasted(t, "replica's copy")
	thaw := slowlab.Freeze(t, replica, "pgbackrest.* restore")
	lift()
	r.Wait(t).Want(t, harness.ExitRefused).WantMentions(t, "a signal has stopped process", "-e replicas=after")
	client.AwaitWrites(t, 5*time.Second)
	thaw()
	r = c.startRestore(t, "latest=true")
	r.Wait(t).Want(t, 0).WantMentions(t, "starts on the copy of")
	client.AwaitWrites(t, 5*time.Second)
	client.Finish(t, "restore in strict mode", 5*time.Minute)
}

//go:build integration

package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/storagelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestStorageIsRestored restores a cluster with a WAL directory and tablespaces, one of them newer than the backup.
func TestStorageIsRestored(t *testing.T) {
	t.Parallel()
	s := storagelab.Start(t, "storage-restore")
	s.SetKeys(t, storagelab.WALDirSetting, storagelab.TablespaceSetting)
	s.Site(t).Want(t, 0)
	leader := s.Leader(t)
	harness.AppSQL(t, leader, "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000) AS n")
	early := harness.TimeTarget(time.Now())
	for _, h := range s.Databases() {
		harness.Exec(t, h, "install", "-d", "-o", "postgres", "/srv/hand/x")
	}
	harness.SQL(t, leader, "CREATE TABLESPACE hand OWNER app LOCATION '/srv/hand/x'")
	harness.AppSQL(t, leader, "CREATE TABLE b TABLESPACE hand AS SELECT generate_series(1, 500) AS n")
	moment := harness.TimeTarget(time.Now())
	harness.AppSQL(t, leader, "INSERT INTO a SELECT generate_series(1, 1000); INSERT INTO b SELECT generate_series(1, "+
		"500)")
	harness.SQL(t, leader, "CHECKPOINT")
	const rows = "SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b)"

	s.Step(t, "undo", func(t *testing.T) {
		interruptSwap(t, s, moment)
		s.Run(t, "restore-undo.yml").Want(t, 0)
		s.WantOnBoth(t, rows, "2000|1000")
		countLeftovers(t, s, "*.restored", 0)
		countLeftovers(t, s, "*.before-*", 0)
	})
	s.Step(t, "restore", func(t *testing.T) {
		interruptSwap(t, s, moment)
		s.Run(t, "restore.yml", "-e", "consent=minimum", "-e", moment).Want(t, 0).WantOutput(t, "/srv/hand/x.before-")
		s.WantOnBoth(t, rows, "1000|500")
		countLeftovers(t, s, "*.restored", 0)
		countLeftovers(t, s, "*.before-*", 3)
		checkFormerData(t, s, s.Replica(t), rows, "2000|1000")
		s.Site(t).WantUnchanged(t, len(s.Hosts))
	})
	s.Step(t, "before a tablespace", func(t *testing.T) {
		s.Run(t, "restore.yml", "-e", "consent=minimum", "-e", early, "-e", "keep=leader").Want(t, 0)
		s.WantOnBoth(t, "SELECT count(*), to_regclass('b') FROM a", "1000|")
		if kept := harness.Exec(t, s.Replica(t), "find", "/srv", "-name", "*.before-*"); len(strings.Fields(kept)) != 3 {
			t.Errorf("the replica keeps %s, want only the directories of the first restore", kept)
		}
	})
	s.Step(t, "all that was archived", func(t *testing.T) {
		harness.AppSQL(t, s.Leader(t), "INSERT INTO a VALUES (0)")
		s.Run(t, "restore.yml", "-e", "consent=minimum", "-e", "latest=true").Want(t, 0)
		s.WantOnBoth(t, "SELECT count(*) FROM a", "1001")
	})
}

// interruptSwap makes a restore fail after it has moved the tablespaces into place, but before it moves the WAL.
func interruptSwap(t *testing.T, s storagelab.Cluster, moment string) {
	t.Helper()
	leader, wal := s.Leader(t), s.WALDir()+".restored"
	killRestoreAt(t, s.Cluster, "members stop begins", moment)
	s.AwaitUnlocked(t)
	harness.Exec(t, leader, "mount", "--bind", wal, wal) // so it cannot be renamed
	defer harness.Exec(t, leader, "umount", wal)
	s.Run(t, "restore.yml", "-e", "consent=minimum", "-e", moment).Want(t, 2).WantOutput(t, "busy")
}

// countLeftovers checks how many restore directories each member has outside its data directory.
func countLeftovers(t *testing.T, s storagelab.Cluster, pattern string, want int) {
	t.Helper()
	for _, h := range s.Databases() {
		if got := harness.Exec(t, h, "find", "/srv", "-name", pattern); len(strings.Fields(got)) != want {
			t.Errorf("%s has %q, want %d like %s", h.Name, got, want, pattern)
		}
	}
}

// checkFormerData starts a server on the old data that a restore moved aside, and checks a query's result.
func checkFormerData(t *testing.T, s storagelab.Cluster, h *lab.Host, query, want string) {
	t.Helper()
	former := harness.Exec(t, h, "find", "/var/lib/postgresql", "-maxdepth", "2", "-name", "*.before-*")
	asPostgres := func(argv ...string) string {
		return harness.Exec(t, h, append([]string{"runuser", "-u", "postgres", "--"}, argv...)...)
	}
	control := "/usr/lib/postgresql/" + s.Postgres() + "/bin/pg_ctl"
	asPostgres(control, "start", "-D", former, "-l", "/tmp/former.log", "-o", "-p 5440 -c listen_addresses= "+
		"-c primary_conninfo= -c restore_command= -c archive_mode=off -c recovery_target_timeline=current")
	defer asPostgres(control, "stop", "-D", former)
	if got := asPostgres("psql", "-XAtq", "-p", "5440", "-c", query, "app"); got != want {
		t.Errorf("the old data of %s has %s, want %s", h.Name, got, want)
	}
}

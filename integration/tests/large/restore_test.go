//go:build integration

package large_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/internal/storagelab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	restoreOwnCopy = "starts on the copy of"
	restoreRows    = "SELECT count(*) FROM a"
	restoreInsert  = "INSERT INTO a SELECT generate_series(1, 100)"
)

// restoreLab has two members with a WAL directory, and a tablespace on a disk of its own.
type restoreLab struct{ storagelab.Cluster }

func startRestoreLab(t *testing.T, name string) restoreLab {
	t.Helper()
	s := restoreLab{storagelab.Start(t, name)}
	for _, h := range s.Databases() {
		harness.Exec(t, h, "mount", "--mkdir", "-t", "tmpfs", "-o", "size=4g,mode=755", "disk", "/srv/fast")
	}
	s.SetKeys(t, storagelab.WALDirSetting, storagelab.TablespaceSetting)
	s.Site(t).Want(t, 0)
	harness.AppSQL(t, s.Leader(t), "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000) AS n")
	return s
}

func (s restoreLab) buildArgs(variables ...string) []string {
	args := []string{"restore.yml", "-i", s.Inventory(), "-e", "consent=minimum"}
	for _, variable := range variables {
		args = append(args, "-e", variable)
	}
	return args
}

func (s restoreLab) start(t *testing.T, variables ...string) *harness.Process {
	return harness.Start(t.Context(), t, append(s.buildArgs(variables...), "--output", "json")...)
}

// wantRestored runs a restore, after which both members must have the rows, and nothing of it may be left.
func (s restoreLab) wantRestored(t *testing.T, rows, way string, variables ...string) harness.Result {
	t.Helper()
	since := fmt.Sprint("--since=@", time.Now().Unix())
	r := s.start(t, variables...).Wait(t)
	for _, e := range r.Events {
		if e.Event == "step" && e.MS > 500 || e.Event == "warning" {
			t.Logf("%5d ms %s %s: %s (%s)", e.MS, e.Host, e.Action, e.Step, e.Why)
		}
	}
	r.Want(t, 0).WantMentions(t, way)
	s.WantOnBoth(t, restoreRows, rows)
	log := harness.Exec(t, s.Replica(t), "journalctl", "-u", "patroni", since)
	isCreated := strings.Contains(log, "trying to bootstrap")
	if isCreated == (way == restoreOwnCopy) || strings.Contains(log, "running pg_rewind") {
		t.Errorf("the replica has taken another way than %q:\n%s", way, log)
	}
	for _, h := range s.Databases() {
		left := harness.Exec(t, h, "find", "/srv", "/var/lib/postgresql", "-maxdepth", "3", "-name", "*.restored*")
		if left != "" {
			t.Errorf("%s has %s", h.Name, left)
		}
	}
	return r
}

// makeMistake returns the rows at a moment, after which it writes more into the same WAL segment.
func (s restoreLab) makeMistake(t *testing.T) (rows, moment string) {
	leader := s.Leader(t)
	harness.AppSQL(t, leader, restoreInsert)
	rows, moment = harness.AppSQL(t, leader, restoreRows), harness.TimeTarget(time.Now())
	harness.AppSQL(t, leader, restoreInsert)
	return rows, moment
}

func TestReplicasCopyDuringARestore(t *testing.T) {
	t.Parallel()
	s := startRestoreLab(t, "restore-replicas")
	s.Step(t, "a copy that has passed the fork", s.refuseDivergedCopy)
	s.Step(t, "a time, after a new tablespace", func(t *testing.T) {
		for _, h := range s.Databases() {
			harness.Exec(t, h, "install", "-d", "-o", "postgres", "/srv/hand/x")
		}
		harness.SQL(t, s.Leader(t), "CREATE TABLESPACE hand LOCATION '/srv/hand/x'")
		harness.AppSQL(t, s.Leader(t), "ALTER TABLE a SET TABLESPACE hand")
		rows, moment := s.makeMistake(t)
		s.wantRestored(t, rows, restoreOwnCopy, moment)
	})
	s.Step(t, "strict mode, and no old data on the replica", func(t *testing.T) {
		s.RewriteInventory(t, "synchronous_mode: off", "synchronous_mode: on\n      synchronous_mode_strict: true")
		s.Site(t).Want(t, 0)
		listOld := func() string {
			return harness.Exec(t, s.Replica(t), "sh", "-c", "ls -d /srv/*/*.before-* /var/lib/postgresql/*/*.before-*")
		}
		before := listOld()
		s.wantRestored(t, harness.AppSQL(t, s.Leader(t), restoreRows), restoreOwnCopy, "latest=true", "keep=leader").
			WantMentions(t, "a replica has its copy")
		if after := listOld(); after != before {
			t.Errorf("the replica keeps %s, want %s", after, before)
		}
	})
}

func (s restoreLab) refuseDivergedCopy(t *testing.T) {
	replica := s.Replica(t)
	rows, moment := s.makeMistake(t)
	later := harness.SQL(t, s.Leader(t), "SELECT pg_current_wal_lsn()")
	killer := harness.Killer{Hit: map[string]bool{}, Only: "check that the members can stop"}
	if r, at := killer.Run(t, true, s.buildArgs(moment)...); at == "" {
		t.Fatalf("the restore ended before the kill:\n%s", harness.Tail(r.Stdout, 5000))
	}
	s.AwaitUnlocked(t)
	harness.Exec(t, replica, "timeout", "60", "sh", "-c", "until test -e $0; do sleep 0.2; done",
		s.DataDir()+".restored.replayed")
	harness.Exec(t, replica, "systemd-run", "--wait", "--pipe", "--uid=postgres",
		"--property=BindPaths=/srv/fast/main.restored:/srv/fast/main", "/usr/lib/postgresql/"+s.Postgres()+"/bin/postgres",
		"-D", s.DataDir()+".restored", "--port=5440", "--listen_addresses=", "--hot_standby=off", "--archive_mode=off",
		"--recovery_target=", "--recovery_target_name=", "--recovery_target_xid=", "--recovery_target_time=",
		"--recovery_target_lsn="+later)
	s.wantRestored(t, rows, "is reinitialized by Patroni", moment).WantMentions(t, "requested timeline")
}

func TestRestoreContinuesItsCopy(t *testing.T) {
	t.Parallel()
	s := startRestoreLab(t, "restore-continues")
	s.Step(t, "a lost repository and a full disk", s.interruptCopy)
	s.Step(t, "disaster recovery", func(t *testing.T) {
		leader := s.Leader(t)
		for range 3 {
			harness.AppSQL(t, leader, restoreInsert)
			s.AwaitArchived(t, harness.SwitchWAL(t, leader))
		}
		s.Run(t, "destroy.yml", "-e", "consent=minimum").Want(t, 0)
		harness.Exec(t, s.Host("vote1"), "sh", "-ec",
			"cd /var/lib/pgbackrest; for d in archive backup; do mv -T destroyed-*/$d/minimum $d/minimum; done")
		s.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "restore.yml -e latest=true")
		s.wantRestored(t, "1300", restoreOwnCopy, "latest=true")
	})
}

func (s restoreLab) interruptCopy(t *testing.T) {
	leader, repository := s.Leader(t), s.Host("vote1")
	for i := range 12 {
		harness.AppSQL(t, leader, fmt.Sprintf(`CREATE TABLE noise%d WITH (autovacuum_enabled = off) TABLESPACE fast AS
SELECT (SELECT string_agg(sha512(float8send(random())), '') FROM generate_series(n, n + 14))
FROM generate_series(1, 3000) n`, i))
	}
	s.Run(t, "backup.yml", "-e", "type=full").Want(t, 0)
	harness.Exec(t, leader, "sh", "-ec", `touch /tmp/began; mkdir -p /etc/pgbackrest/conf.d
printf '[global:restore]\njob-retry=0\n' >/etc/pgbackrest/conf.d/impatient.conf`)
	defer harness.Exec(t, leader, "rm", "/etc/pgbackrest/conf.d/impatient.conf")
	lift := slowlab.LimitRate(t, repository, 8432, 4_000_000)

	p := s.start(t, "latest=true")
	first := awaitRestoredFiles(t, leader, 1)
	harness.Exec(t, repository, "systemctl", "stop", "pgbackrest")
	p.Wait(t).Want(t, 2).WantMentions(t, "Connection refused", "resumes the copy")
	harness.Exec(t, repository, "systemctl", "start", "pgbackrest")

	p = s.start(t, "latest=true")
	second := awaitRestoredFiles(t, leader, len(first)+2)
	harness.Exec(t, leader, "sh", "-c",
		"mount -o remount,size=$(($(df --output=used /srv/fast | tail -n 1) + 2000))k /srv/fast")
	p.Wait(t).Want(t, 2).WantMentions(t, "a disk of "+leader.Name+" is full", ".restored/pg_tblspc/")
	harness.Exec(t, leader, "mount", "-o", "remount,size=4g", "/srv/fast")
	lift()

	s.wantRestored(t, "1000", restoreOwnCopy, "latest=true")
	now := harness.Exec(t, leader, "find", "/srv/fast/main", "-printf", `%f@%C@\n`)
	for _, file := range append(first, second...) {
		if !strings.Contains(now, file) {
			t.Errorf("%s was written again:\n%s", file, now)
		}
	}
}

// awaitRestoredFiles returns large files that are complete, with their ctime. pgBackRest gives those their old mtime.
func awaitRestoredFiles(t *testing.T, h *lab.Host, count int) (files []string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		files = strings.Fields(harness.Exec(t, h, "find", "/srv/fast", "-ignore_readdir_race", "-path", "*.restored/*",
			"-size", "+1M", "!", "-newer", "/tmp/began", "-printf", `%f@%C@\n`))
		if len(files) < count {
			return errors.New("too few files are restored")
		}
		return nil
	})
	return files
}

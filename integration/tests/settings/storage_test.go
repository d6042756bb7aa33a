//go:build integration

package settings

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/storagelab"
)

// TestStorage moves a cluster's WAL as the refusal advises, adds tablespaces, and reinitializes and rewinds members.
func TestStorage(t *testing.T) {
	t.Parallel()
	s := storagelab.Start(t, "storage")
	s.Site(t).Want(t, 0)
	s.Step(t, "the WAL is moved", func(t *testing.T) { moveWAL(t, s) })
	s.Step(t, "a tablespace", func(t *testing.T) {
		s.SetKeys(t, storagelab.WALDirSetting, storagelab.TablespaceSetting)
		refused := s.Site(t, "-l", s.Leader(t).Name).Want(t, harness.ExitRefused).WantOutput(t, "may lack that directory")
		if changes := refused.Changes(); len(changes) > 0 {
			t.Errorf("the refused run changed %q", changes)
		}
		const started = "SELECT pg_postmaster_start_time()"
		leader := s.Leader(t)
		before := harness.SQL(t, leader, started)
		s.Site(t, "--check").Want(t, harness.ExitWouldChange)
		s.Site(t).Want(t, 0)
		if harness.SQL(t, leader, started) != before {
			t.Error("the leader was restarted")
		}
		s.Site(t).WantUnchanged(t, len(s.Hosts))
		harness.AppSQL(t, s.Leader(t), "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000)")
		s.WantOnBoth(t, "SELECT count(*) FROM a", "1000")
		s.Run(t, "backup-verify.yml").Want(t, 0)
	})
	s.Step(t, "a tablespace made by hand", func(t *testing.T) { repairByHand(t, s) })
	s.Step(t, "an interrupted clone", func(t *testing.T) { interruptClone(t, s) })
	s.Step(t, "a rewind", func(t *testing.T) {
		leader, replica := s.Leader(t), s.Replica(t)
		stream := []string{"INPUT", "!", "-i", "lo", "-p", "tcp", "--sport=5432", "-j", "DROP"}
		harness.Must(t, replica.Iptables(t.Context(), append([]string{"-I"}, stream...)...))
		harness.AppSQL(t, leader, "INSERT INTO a SELECT generate_series(1, 10)")
		harness.Exec(t, leader, "systemctl", "kill", "--signal=KILL", "patroni")
		harness.Exec(t, leader, "systemctl", "stop", "patroni")
		harness.Eventually(t, 90*time.Second, func(context.Context) error {
			if harness.SQL(t, replica, "SELECT pg_is_in_recovery()") != "f" {
				return errors.New("the replica is not promoted yet")
			}
			return nil
		})
		harness.Must(t, replica.Iptables(t.Context(), append([]string{"-D"}, stream...)...))
		harness.Exec(t, leader, "systemctl", "start", "patroni")
		s.WantOnBoth(t, "SELECT count(*) FROM a", "1000")
		harness.Exec(t, leader, "journalctl", "--unit=patroni", "--grep=pg_rewind: Done")
	})
}

func moveWAL(t *testing.T, s storagelab.Cluster) {
	s.SetKeys(t, storagelab.WALDirSetting)
	const begins = "systemctl stop patroni && "
	refused := s.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "pgrun does not move WAL")
	_, steps, _ := strings.Cut(strings.ReplaceAll(refused.Stdout, `\u0026`, "&"), begins)
	steps, _, _ = strings.Cut(steps, "`")
	harness.Exec(t, s.Replica(t), "sh", "-c", begins+steps)
	s.AwaitMembers(t, time.Minute)
	s.Run(t, "switchover.yml").Want(t, 0)
	harness.Exec(t, s.Replica(t), "sh", "-c", begins+steps)
	s.WantOnBoth(t, "SELECT 1", "1")
}

// repairByHand makes a replica stop because a tablespace directory is missing. The replica is reinitialized first from
// the backup, then from the leader.
func repairByHand(t *testing.T, s storagelab.Cluster) {
	leader, replica := s.Leader(t), s.Replica(t)
	harness.Exec(t, leader, "install", "-d", "-o", "postgres", "/srv/hand/x")
	harness.Exec(t, replica, "touch", "/srv/hand")
	harness.SQL(t, leader, "CREATE TABLESPACE hand LOCATION '/srv/hand/x'")
	harness.SQL(t, leader, "GRANT CREATE ON TABLESPACE hand TO app")
	harness.AppSQL(t, leader, "CREATE TABLE b TABLESPACE hand AS SELECT generate_series(1, 500)")
	s.Run(t, "reinit.yml", "-e", "host="+replica.Name).Want(t, harness.ExitRefused).WantOutput(t,
		"/srv/hand is not a directory")
	harness.Exec(t, replica, "test", "-f", s.DataDir()+"/global/pg_control")
	harness.Exec(t, replica, "rm", "/srv/hand")
	s.Run(t, "reinit.yml", "-e", "host="+replica.Name).Want(t, 0)
	s.WantOnBoth(t, "SELECT count(*) FROM b", "500")
	harness.Exec(t, replica, "journalctl", "--unit=patroni", "--grep=created using from_backup")

	// Make the host look new, and the backup unusable.
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	harness.Exec(t, replica, "rm", "-rf", s.DataDir(), "/srv/hand", "/srv/fast")
	s.Site(t).Want(t, harness.ExitRefused).WantOutput(t, s.WALDir()+" on "+replica.Name+" is not empty")
	harness.Exec(t, replica, "rm", "-rf", "/srv/wal")
	harness.Exec(t, replica, "chmod", "0644", "/etc/pgbackrest/copy-replica")
	s.Site(t, "-t", "postgres,patroni").Want(t, 0)
	s.WantOnBoth(t, "SELECT count(*) FROM b", "500")
}

// interruptClone leaves a replica as an interrupted pg_basebackup would, which writes the tablespaces first, and their
// links and pg_control last.
func interruptClone(t *testing.T, s storagelab.Cluster) {
	replica := s.Replica(t)
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	harness.Exec(t, replica, "find", s.DataDir()+"/pg_tblspc", s.DataDir()+"/global/pg_control", "!", "-type", "d",
		"-delete")
	harness.Exec(t, replica, "systemctl", "start", "patroni")
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", s.Inventory()); !strings.Contains(r.Stdout, "reinit.yml -e host="+
			replica.Name) {
			return errors.New(r.Stdout)
		}
		return nil
	})
	s.Run(t, "reinit.yml", "-e", "host="+replica.Name).Want(t, 0)
	s.WantOnBoth(t, "SELECT count(*) FROM b", "500")
}

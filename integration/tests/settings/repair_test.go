//go:build integration

package settings

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/storagelab"
)

// TestRepairsByHand reinitializes a replica whose Patroni is down, and has other files compete with pgrun's drop-ins.
func TestRepairsByHand(t *testing.T) {
	t.Parallel()
	s := storagelab.Start(t, "repairs")
	s.SetKeys(t, storagelab.WALDirSetting, storagelab.TablespaceSetting)
	for _, e := range s.Site(t).Want(t, 0).Events {
		if e.Event == "warning" && regexp.MustCompile(`overrides|no effect|in force`).MatchString(e.Why) {
			t.Errorf("a package's own file counts as a conflict: %s", e.Why)
		}
	}
	harness.AppSQL(t, s.Leader(t), "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000)")
	s.WantOnBoth(t, "SELECT count(*) FROM a", "1000")
	s.Step(t, "a damaged pg_control", func(t *testing.T) { repairControlFile(t, s) })
	s.Step(t, "a server without Patroni", func(t *testing.T) { repairOrphanedServer(t, s) })
	s.Step(t, "drop-ins", func(t *testing.T) { overrideDropIns(t, s) })
}

func repairControlFile(t *testing.T, s storagelab.Cluster) {
	replica := s.Replica(t)
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	harness.Exec(t, replica, "dd", "if=/dev/urandom", "of="+s.DataDir()+"/global/pg_control", "bs=8", "count=1",
		"conv=notrunc")
	harness.Exec(t, replica, "systemctl", "start", "--no-block", "patroni")
	harness.AppSQL(t, s.Leader(t), "INSERT INTO a SELECT generate_series(1, 500)")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		_, err := replica.Exec(ctx, "journalctl", "--unit=patroni", "--grep=system ID mismatch")
		return err
	})
	status := harness.Run(t, "status", "-i", s.Inventory()).WantMentions(t, "pg_control on "+replica.Name+" is damaged")
	t.Log(status.Stdout)
	advice := regexp.MustCompile("`pgrun (reinit.yml[^`]*)`").FindStringSubmatch(status.Output())
	if advice == nil || strings.Contains(status.Output(), "different clusters") {
		t.Fatal("the status does not advise reinit.yml alone")
	}
	harness.RunOnTerminal(t, "no", strings.Fields(advice[1])...).Want(t, harness.ExitBadInput).
		WantMentions(t, "/srv/fast/main", s.WALDir(), "no valid pg_control")
	harness.Exec(t, replica, "test", "-f", s.DataDir()+"/global/pg_control")
	t.Log(harness.RunOnTerminal(t, "minimum", strings.Fields(advice[1])...).Want(t, 0).Stdout)
	s.WantOnBoth(t, "SELECT count(*) FROM a", "1500")
}

func repairOrphanedServer(t *testing.T, s storagelab.Cluster) {
	replica := s.Replica(t)
	args := []string{"reinit.yml", "-i", s.Inventory(), "-e", "host=" + replica.Name}
	harness.Exec(t, replica, "sh", "-c", "systemctl kill --kill-whom=main --signal=KILL patroni; systemctl stop patroni")
	refused := harness.Run(t, args...).Want(t, harness.ExitRefused).WantMentions(t, "PostgreSQL still runs")
	harness.AwaitAnswer(t, replica, "app", "SELECT count(*) FROM a", "1500")
	stop := regexp.MustCompile("`(sudo systemctl stop[^`]*)`").FindStringSubmatch(refused.Output())
	if stop == nil {
		t.Fatalf("no advice:\n%s", refused.Stdout)
	}
	harness.Exec(t, replica, "sh", "-c", stop[1])
	harness.AppSQL(t, s.Leader(t), "INSERT INTO a SELECT generate_series(1, 500)")

	// The run is killed after the deletion, and continues with the same command.
	harness.KillAtChange(t, 1, args...)
	s.AwaitUnlocked(t)
	harness.Run(t, args...).Want(t, 0)
	s.WantOnBoth(t, "SELECT count(*) FROM a", "2000")
	harness.Run(t, "status", "-i", s.Inventory()).Want(t, 0)
}

func overrideDropIns(t *testing.T, s storagelab.Cluster) {
	replica := s.Replica(t)
	harness.Exec(t, replica, "sh", "-ec", `cd /etc
printf '[Journal]\nSystemMaxUse=512M\n' > systemd/journald.conf.d/99-role.conf
echo '#clear Unattended-Upgrade;' > apt/apt.conf.d/90-role
echo 'net.core.somaxconn=128' > sysctl.d/role.conf
ln -s /dev/null sysctl.d/50-default.conf
printf '[Service]\nRestart=no\n' > systemd/system/patroni.service.d/zz.conf`)
	if dump := harness.Exec(t, replica, "apt-config", "dump"); strings.Contains(dump, "^patroni$") {
		t.Error("apt still has pgrun's blacklist")
	}
	for _, flags := range [][]string{{"--check"}, nil} {
		r := s.Site(t, append(flags, "-l", replica.Name, "-t", "os,logging,patroni")...).WantMentions(t,
			"overrides /etc/systemd/journald.conf.d/99-role.conf in SystemMaxUse (1024M instead of 512M)",
			"90-role overrides pgrun's /etc/apt/apt.conf.d/52pgrun in Unattended-Upgrade::Package-Blacklist",
			"in net.core.somaxconn (128 instead of 4096)", "in Restart (no instead of always)")
		if r.Code != 0 && r.Code != harness.ExitWouldChange {
			t.Errorf("%q: exit %d:\n%s", flags, r.Code, harness.Tail(r.Stdout, 3000))
		}
	}
}

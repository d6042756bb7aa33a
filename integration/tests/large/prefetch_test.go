//go:build integration

package large_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	prefetchSegments = 40
	// prefetchWrapper logs each batch, and each segment fetched by itself. journald is within reach of a sandbox too.
	prefetchWrapper = `#!/bin/sh
case "$*" in archive-get\ *RECOVERYXLOG) /usr/bin/pgbackrest "$@" || exit; logger -t single "$*"; exit 0 ;; esac
[ "$1" != archive-get:async ] || logger -t batch "in $PWD"
exec /usr/bin/pgbackrest "$@"`
	prefetchProcesses = `pgrep -af 'archive-get:[al]'`
)

type prefetchLab struct {
	*harness.Cluster
	leader, replica, store *lab.Host
}

// TestPrefetch replays from the archive with the oldest pgBackRest. TestDivergedSegment has the newer ones.
func TestPrefetch(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "db2", "vote1"}
	c := harness.StartLab(t, lab.Config{Name: "prefetch", Release: "bookworm", Ready: true, Hosts: hosts})
	text := strings.NewReplacer(
		"  children:\n", "  children:\n    backup: {hosts: {vote1: {}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	c.Site(t).Want(t, 0)
	l := prefetchLab{Cluster: c, leader: c.Leader(t), store: c.Host("vote1")}
	for _, h := range c.Hosts {
		harness.Exec(t, h, "sh", "-ec", `printf '%s\n' "$1" >$0; chmod 755 $0`, "/usr/local/bin/pgbackrest", prefetchWrapper)
		if h != l.leader && h != l.store {
			l.replica = h
		}
	}
	harness.SQL(t, l.leader, "CREATE TABLE marks (noise bytea)")
	t.Run("replica", l.catchUp)
	t.Run("restore test", func(t *testing.T) {
		harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0).WantMentions(t, "is good")
		l.wantPrefetched(t, l.store, "/trial/data")
	})
	moment := time.Now()
	t.Run("stop and lost repository", l.interruptCatchUp)
	t.Run("restore", func(t *testing.T) {
		harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", harness.TimeTarget(moment)).
			Want(t, 0)
		for _, h := range c.Databases() {
			harness.AwaitAnswer(t, h, "postgres", "SELECT count(*) FROM marks", fmt.Sprint(prefetchSegments))
		}
		l.wantPrefetched(t, l.leader, ".restored")
		l.awaitNoSpool(t, l.replica)
	})
}

// leaveReplicaBehind stops the replica, and archives segments with one row of 300 kB each.
func (l prefetchLab) leaveReplicaBehind(t *testing.T) {
	harness.Exec(t, l.replica, "systemctl", "stop", "patroni")
	harness.SQL(t, l.leader, fmt.Sprintf(`DO $$ BEGIN SET synchronous_commit = local; FOR i IN 1..%d LOOP
PERFORM pg_switch_wal();
INSERT INTO marks SELECT string_agg(sha512(n::text::bytea), '') FROM generate_series(1, 4700) n; COMMIT;
END LOOP; END $$`, prefetchSegments))
	l.AwaitArchived(t, harness.SwitchWAL(t, l.leader))
}

func (l prefetchLab) awaitReplica(t *testing.T) {
	const count = "SELECT count(*) FROM marks"
	harness.AwaitAnswer(t, l.replica, "postgres", count, harness.SQL(t, l.leader, count))
	harness.AwaitAnswer(t, l.replica, "postgres", "SELECT status FROM pg_stat_wal_receiver", "streaming")
}

func (l prefetchLab) catchUp(t *testing.T) {
	l.leaveReplicaBehind(t)
	harness.Exec(t, l.replica, "systemctl", "start", "patroni")
	l.awaitReplica(t)
	l.wantPrefetched(t, l.replica, "/minimum")
	log := harness.Exec(t, l.replica, "sh", "-c", "cat /var/log/postgresql/*")
	if strings.Count(log, "restored log file") < prefetchSegments {
		t.Errorf("the WAL did not come from the archive:\n%s", log)
	}
}

func (l prefetchLab) interruptCatchUp(t *testing.T) {
	l.leaveReplicaBehind(t)
	slowlab.LimitRate(t, l.store, 8432, 200_000)
	harness.Exec(t, l.replica, "systemctl", "start", "patroni")
	l.awaitScript(t, l.replica, prefetchProcesses)
	harness.Exec(t, l.replica, "systemctl", "stop", "patroni")
	harness.Exec(t, l.replica, "sh", "-c", "! "+prefetchProcesses)

	harness.Exec(t, l.replica, "systemctl", "start", "patroni")
	l.awaitScript(t, l.replica, prefetchProcesses)
	const rule = " OUTPUT -p tcp --dport 8432 -j DROP"
	harness.Must(t, l.replica.Iptables(t.Context(), strings.Fields("-I"+rule)...))
	defer func() { harness.Must(t, l.replica.Iptables(t.Context(), strings.Fields("-D"+rule)...)) }()
	began := time.Now()
	l.awaitNoSpool(t, l.replica)
	harness.LogIfSlow(t, "giving up the lost repository", time.Since(began), 20*time.Second)
	l.awaitReplica(t)
}

func (l prefetchLab) wantPrefetched(t *testing.T, h *lab.Host, dataSuffix string) {
	calls := harness.Exec(t, h, "journalctl", "-t", "single", "-t", "batch")
	count := strings.Count(calls, "RECOVERYXLOG")
	t.Logf("measured: %s fetched %d segments one by one", h.Name, count)
	if count == 0 || count > prefetchSegments/2 || !strings.Contains(calls, dataSuffix+"\n") {
		t.Errorf("want a few, and a batch in %s:\n%s", dataSuffix, calls)
	}
	l.awaitNoSpool(t, h)
}

func (l prefetchLab) awaitNoSpool(t *testing.T, h *lab.Host) {
	l.awaitScript(t, h, "! "+prefetchProcesses+" && ! find /var/lib/p* -path '*/archive_status/prefetch' | grep .")
}

func (prefetchLab) awaitScript(t *testing.T, h *lab.Host, script string) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-c", script)
		return err
	})
}

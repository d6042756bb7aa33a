//go:build integration

package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// reportDeadline is the time within which a run must report a fault that does not resolve itself.
const reportDeadline = 40 * time.Second

// scriptFault returns a fault that runs a shell script on the host.
func scriptFault(text string) func(*testing.T, *faultLab, *lab.Host) {
	return func(t *testing.T, _ *faultLab, h *lab.Host) { harness.Exec(t, h, "sh", "-c", text) }
}

func processFaults() []fault {
	return []fault{
		{name: "postmaster killed", do: scriptFault("kill -9 $(head -1 " + dataDir + "/postmaster.pid)"),
			bound: 10 * time.Second},
		{name: "Patroni and PostgreSQL killed", do: scriptFault("systemctl kill --signal=KILL patroni"),
			bound: 15 * time.Second},
		{name: "Patroni stopped", do: scriptFault("systemctl stop patroni"), bound: harness.SwitchoverGap},
		{name: "Patroni stopped right after a crash", do: stopBeforeRedo, bound: harness.FailoverGap},
		{name: "etcd's leader killed", do: func(t *testing.T, c *faultLab, _ *lab.Host) {
			for _, h := range c.Databases() {
				if c.IsEtcdLeader(t, h) {
					harness.Exec(t, h, "systemctl", "kill", "--signal=KILL", "etcd")
					return
				}
			}
			t.Fatal("etcd has no leader")
		}, bound: harness.FailoverGapWithEtcd},
		{name: "etcd's quorum lost", do: loseQuorum, bound: 2 * time.Second},
		{name: "HAProxy restarted", do: func(t *testing.T, c *faultLab, _ *lab.Host) {
			harness.Exec(t, c.Balancers()[0], "systemctl", "restart", "haproxy")
		}, bound: 2 * time.Second},
		{name: "journald stalls", do: stallJournald, skipRun: true, undo: resumeJournald, bound: 2 * time.Second},
		{name: "packages installed again by hand", bound: 10 * time.Second,
			do: func(t *testing.T, c *faultLab, h *lab.Host) {
				harness.Exec(t, h, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "--reinstall", "--yes", "--quiet",
					"--allow-change-held-packages",
					"patroni", "postgresql-"+c.Postgres(), "etcd-server")
			}},
		{name: "a replica that does not start", replica: true, code: -1, within: reportDeadline,
			output: []string{"PostgreSQL does not start", "Permission denied"},
			do:     scriptFault("d=" + dataDir + "; systemctl stop patroni; chmod 0 $d/pg_wal; systemctl start patroni"),
			undo:   scriptFault("chmod 0700 /var/lib/postgresql/*/*/pg_wal"),
			bound:  2 * time.Second},
		{name: "a replica offline for too long", replica: true, do: offlineTooLong, code: -1, within: reportDeadline,
			bound:  2 * time.Second,
			output: []string{"has already been removed", "reinit.yml -e host="},
			undo: func(t *testing.T, c *faultLab, h *lab.Host) {
				c.runPlaybook(t, "reinit.yml", "-e", "host="+h.Name).Want(t, 0)
			}},
	}
}

// stopBeforeRedo requests a fast shutdown between a crash and its replay, which PostgreSQL never finishes. Another
// member must take over meanwhile, and the host must end it by itself.
func stopBeforeRedo(t *testing.T, c *faultLab, h *lab.Host) {
	harness.StopBeforeRedo(t, h)
	c.w.AwaitWrites(t, 3*harness.FailoverGap)
	harness.Exec(t, h, "timeout", "90", "systemctl", "stop", "patroni")
}

// offlineTooLong makes the leader remove WAL that a replica needs. The leader's Patroni is frozen meanwhile, or it
// would recreate the slot at once.
func offlineTooLong(t *testing.T, c *faultLab, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "stop", "patroni")
	drop := "select pg_drop_replication_slot('" + h.Name + "')"
	harness.Exec(t, c.Leader(t), "sh", "-c",
		`kill -STOP $(systemctl show -P MainPID patroni); runuser -u postgres -- psql -XAtqv ON_ERROR_STOP=1 -c "`+drop+
			`" -c "`+emitWAL+`" -c "`+emitWAL+
			`" -c "`+emitWAL+`" -c "`+emitWAL+
			`" -c checkpoint -c checkpoint; code=$?; kill -CONT $(systemctl show -P MainPID patroni); exit $code`)
	harness.Exec(t, h, "systemctl", "start", "patroni")
}

// loseQuorum stops two etcd members, and returns once the third is unhealthy.
func loseQuorum(t *testing.T, c *faultLab, h *lab.Host) {
	for _, other := range c.otherDatabases(h) {
		harness.Exec(t, other, "systemctl", "stop", "etcd")
	}
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-c", "ETCDCTL_API=3 etcdctl --endpoints=http://"+h.Address.String()+
			":2379 endpoint health")
		if err == nil {
			return errors.New("etcd still has a quorum")
		}
		return nil
	})
}

// stallJournald freezes journald and logs more than its socket can buffer. New connections must still succeed.
func stallJournald(t *testing.T, c *faultLab, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "kill", "--signal=STOP", "systemd-journald")
	harness.Exec(t, h, "timeout", "30", "runuser", "-u", "postgres", "--", "psql", "-XAtqc",
		"set client_min_messages = error; do $$ begin for i in 1..2000 loop raise log '%', repeat('x', 1000); end loop; "+
			"end $$")
	for range 3 {
		begun := time.Now()
		if _, err := c.Endpoint(t, 5000).Bool(t.Context(), "select pg_is_in_recovery()"); err != nil {
			t.Errorf("a new connection: %v", err)
		}
		t.Logf("measured: a new connection while journald stalls: %.2f s", time.Since(begun).Seconds())
	}
}

func resumeJournald(t *testing.T, _ *faultLab, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "kill", "--signal=CONT", "systemd-journald")
}

// otherDatabases returns the database hosts except h.
func (c *faultLab) otherDatabases(h *lab.Host) (list []*lab.Host) {
	for _, other := range c.Databases() {
		if other.Name != h.Name {
			list = append(list, other)
		}
	}
	return list
}

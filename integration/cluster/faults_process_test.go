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

// soon is until when a run says what does not mend itself.
const soon = 40 * time.Second

// script is a fault that is made on the host.
func script(text string) func(*testing.T, *trial, *lab.Host) {
	return func(t *testing.T, _ *trial, h *lab.Host) { harness.Exec(t, h, "sh", "-c", text) }
}

// processFaults are what happens to services.
func processFaults() []fault {
	return []fault{
		{name: "postmaster killed", do: script("kill -9 $(head -1 " + dataFolder + "/postmaster.pid)"), bound: 10 * time.Second},
		{name: "Patroni and PostgreSQL killed", do: script("systemctl kill --signal=KILL patroni"), bound: 15 * time.Second},
		{name: "Patroni stopped", do: script("systemctl stop patroni"), bound: harness.SwitchoverGap},
		{name: "etcd's leader killed", do: func(t *testing.T, c *trial, _ *lab.Host) {
			for _, h := range c.Databases() {
				if c.IsEtcdLeader(t, h) {
					harness.Exec(t, h, "systemctl", "kill", "--signal=KILL", "etcd")
					return
				}
			}
			t.Fatal("nobody leads etcd")
		}, bound: harness.FailoverGapWithEtcd},
		{name: "etcd's quorum lost", do: loseQuorum, bound: 2 * time.Second},
		{name: "HAProxy restarted", do: func(t *testing.T, c *trial, _ *lab.Host) {
			harness.Exec(t, c.Balancers()[0], "systemctl", "restart", "haproxy")
		}, bound: 2 * time.Second},
		{name: "journald stands still", do: stallJournal, idle: true, undo: resumeJournal, bound: 2 * time.Second},
		{name: "packages installed again by hand", bound: 10 * time.Second,
			do: func(t *testing.T, c *trial, h *lab.Host) {
				harness.Exec(t, h, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "--reinstall", "--yes", "--quiet",
					"--allow-change-held-packages",
					"patroni", "postgresql-"+c.Postgres(), "etcd-server")
			}},
		{name: "a replica that does not start", replica: true, code: -1, within: soon, says: []string{"PostgreSQL does not start", "Permission denied"},
			do:    script("d=" + dataFolder + "; systemctl stop patroni; chmod 0 $d/pg_wal; systemctl start patroni"),
			undo:  script("chmod 0700 /var/lib/postgresql/*/*/pg_wal"),
			bound: 2 * time.Second},
		{name: "a replica away for too long", replica: true, do: awayTooLong, code: -1, within: soon, bound: 2 * time.Second,
			says: []string{"has already been removed", "reinit.yml -e host="},
			undo: func(t *testing.T, c *trial, h *lab.Host) { c.play(t, "reinit.yml", "-e", "host="+h.Name).Want(t, 0) }},
	}
}

// awayTooLong has the leader forget what a replica needs. Its Patroni stands still meanwhile: it would make the slot again at once.
func awayTooLong(t *testing.T, c *trial, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "stop", "patroni")
	drop := "select pg_drop_replication_slot('" + h.Name + "')"
	harness.Exec(t, c.Leader(t), "sh", "-c",
		`kill -STOP $(systemctl show -P MainPID patroni); runuser -u postgres -- psql -XAtqv ON_ERROR_STOP=1 -c "`+drop+
			`" -c "`+emit+`" -c "`+emit+
			`" -c "`+emit+`" -c "`+emit+
			`" -c checkpoint -c checkpoint; code=$?; kill -CONT $(systemctl show -P MainPID patroni); exit $code`)
	harness.Exec(t, h, "systemctl", "start", "patroni")
}

// loseQuorum stops two members of etcd, and returns when the third has noticed.
func loseQuorum(t *testing.T, c *trial, h *lab.Host) {
	for _, other := range c.others(h) {
		harness.Exec(t, other, "systemctl", "stop", "etcd")
	}
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-c", "ETCDCTL_API=3 etcdctl --endpoints=http://"+h.Address.String()+":2379 endpoint health")
		if err == nil {
			return errors.New("etcd still has a quorum")
		}
		return nil
	})
}

// stallJournal writes more than a socket to journald takes. Who comes now is let in all the same.
func stallJournal(t *testing.T, c *trial, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "kill", "--signal=STOP", "systemd-journald")
	harness.Exec(t, h, "timeout", "30", "runuser", "-u", "postgres", "--", "psql", "-XAtqc",
		"set client_min_messages = error; do $$ begin for i in 1..2000 loop raise log '%', repeat('x', 1000); end loop; end $$")
	for range 3 {
		begun := time.Now()
		if _, err := c.Endpoint(t, 5000).Bool(t.Context(), "select pg_is_in_recovery()"); err != nil {
			t.Errorf("a new connection: %v", err)
		}
		t.Logf("measured: a new connection while journald stands still: %.2f s", time.Since(begun).Seconds())
	}
}

func resumeJournal(t *testing.T, _ *trial, h *lab.Host) {
	harness.Exec(t, h, "systemctl", "kill", "--signal=CONT", "systemd-journald")
}

// others are the database hosts but one.
func (c *trial) others(h *lab.Host) (list []*lab.Host) {
	for _, other := range c.Databases() {
		if other.Name != h.Name {
			list = append(list, other)
		}
	}
	return list
}

//go:build integration

package slow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// membersInventory has one member that can be the leader, so that no failover cuts a recovery short.
const membersInventory = `all:
  vars:
    cluster: {name: members, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbackrest: {cipher_pass: !file secrets/backups}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12, patroni: {tags: {nofailover: true}}}
    lb1: {ansible_host: 10.0.0.21, haproxy: {statistics_password: !file secrets/statistics}}
  children:
    etcd: {hosts: {lb1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    balancers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
`

type membersLab struct {
	*harness.Cluster

	leader, replica, repository *lab.Host
}

func TestSlowMembers(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slow-members", Ready: true, Hosts: []string{"db1", "db2", "lb1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(membersInventory)))
	c.Site(t).Want(t, 0)
	m := membersLab{c, c.Host("db1"), c.Host("db2"), c.Host("lb1")}
	limit := harness.Exec(t, m.leader, "systemctl", "show", "--property=TimeoutStopUSec", "patroni")
	if !strings.Contains(limit, "infinity") {
		t.Errorf("systemd would end a shutdown: %s", limit)
	}
	writes := c.StartWriting(t, "members")
	m.runRow(t, "copy of a backup", m.copyBackup)
	m.runRow(t, "catching up", m.catchUp)
	m.runRow(t, "invalidated slot", m.renewSlot)
	m.runRow(t, "falling behind", m.fallBehind)
	m.runRow(t, "crash recovery", m.recoverFromCrash)
	writes.AwaitWrites(t, time.Minute)
	writes.Finish(t, "slow members, with a crash of the leader", 3*time.Minute)
	m.runRow(t, "pg_basebackup", m.copyLeader)
}

func (m membersLab) runRow(t *testing.T, name string, row func(*testing.T)) {
	if !t.Run(name, row) {
		for _, h := range m.Databases() {
			t.Log(harness.Exec(t, h, "sh", "-c", "journalctl -u patroni -n 25 --no-pager; ps axf"))
		}
	}
	m.AwaitMembers(t, 2*time.Minute)
}

// awaitStatus returns the first status that has all the texts.
func (m membersLab) awaitStatus(t *testing.T, texts ...string) (status harness.Result) {
	t.Helper()
	harness.Eventually(t, 40*time.Second, func(context.Context) error {
		status = harness.Run(t, "status", "-i", m.Inventory())
		for _, text := range texts {
			if !status.Mentions(text) {
				return fmt.Errorf("the status lacks %q:\n%s", text, status.Stdout)
			}
		}
		return nil
	})
	t.Log(status.Stdout)
	return status
}

func (m membersLab) startReinit(t *testing.T) *slowlab.Run {
	return slowlab.Start(t, "reinit.yml", "-i", m.Inventory(), "-e", "host=db2")
}

func (m membersLab) startSite(t *testing.T) *slowlab.Run {
	return slowlab.Start(t, "site.yml", "-i", m.Inventory())
}

// writeSegments writes segments that each keep about 600 kB when compressed, and waits until they are archived.
func (m membersLab) writeSegments(t *testing.T, count int) {
	m.AwaitArchived(t, harness.SQL(t, m.leader, fmt.Sprintf(`SELECT pg_walfile_name(max(switched)) FROM (
SELECT pg_logical_emit_message(false, 'filler', noise), pg_switch_wal() AS switched FROM generate_series(1, %d),
  (SELECT string_agg(sha512(n::text::bytea), '') AS noise FROM generate_series(1, 9400) n) filler) s`, count)))
}

// writeRecords writes 190 MB of WAL whose replay needs CPU time, and leaves no data.
func (m membersLab) writeRecords(t *testing.T) {
	harness.SQL(t, m.leader, "CREATE TABLE bulk AS SELECT generate_series(1, 3000000) n; DROP TABLE bulk")
}

func (m membersLab) copyBackup(t *testing.T) {
	// pgBackRest fetches only what differs.
	harness.Exec(t, m.replica, "sh", "-c", "systemctl stop patroni; rm -r /var/lib/postgresql/*/members/base")
	slowlab.LimitRate(t, m.repository, 8432, 50_000)
	run := m.startReinit(t)
	run.AwaitOutlasted(t, "copy of the backup")
	run.Wait(t).Want(t, 0).WantMentions(t, "db2 is still cloning")
	m.awaitStatus(t, "db2 is being copied", "copy of the backup: ", " MB of ")
	slowlab.Freeze(t, m.replica, "pgbackrest.* restore")
	m.startReinit(t).WantStandstill(t, 2, "copy of the backup made no progress", "a signal has stopped")
}

func (m membersLab) catchUp(t *testing.T) {
	m.writeSegments(t, 70)
	slowlab.LimitRate(t, m.repository, 8432, 300_000)
	for _, start := range []func(*testing.T) *slowlab.Run{m.startReinit, m.startSite} {
		run := start(t)
		run.Wait(t).Want(t, 0).WantMentions(t, "db2 is still catching up", " left")
		if all := run.Readings("WAL to replay"); len(all) < 2 || all[len(all)-1].Figures["done"] <= all[0].Figures["done"] {
			t.Errorf("the gauge did not rise: %v", all)
		}
	}
	m.awaitStatus(t, "db2 is catching up", " left")
	slowlab.Freeze(t, m.replica, "^postgres: members: startup")
	m.startSite(t).WantStandstill(t, 2, "WAL to replay on db2 made no progress", "a signal has stopped")
}

func (m membersLab) renewSlot(t *testing.T) {
	harness.SQL(t, m.leader, "ALTER SYSTEM SET max_slot_wal_keep_size = 16")
	harness.SQL(t, m.leader, "ALTER SYSTEM SET wal_keep_size = 0")
	harness.SQL(t, m.leader, "SELECT pg_reload_conf()")
	harness.Exec(t, m.replica, "systemctl", "stop", "patroni")
	m.writeSegments(t, 5)
	harness.SQL(t, m.leader, "CHECKPOINT")
	harness.SQL(t, m.leader, "ALTER SYSTEM RESET ALL")
	harness.SQL(t, m.leader, "SELECT pg_reload_conf()")
	harness.Exec(t, m.replica, "systemctl", "start", "patroni")
	harness.AwaitAnswer(t, m.leader, "postgres", "SELECT state FROM pg_stat_replication", "streaming")
	m.awaitStatus(t, "the slot db2 on db1 is invalidated")
	m.Site(t).Want(t, 0).WantMentions(t, "slot db2")
	harness.AwaitAnswer(t, m.leader, "postgres",
		"SELECT active AND invalidation_reason IS NULL FROM pg_replication_slots", "t")
	m.Site(t).WantUnchanged(t, len(m.Hosts))
}

// awaitReaders waits until the port for readers leads to a host.
func (m membersLab) awaitReaders(t *testing.T, h *lab.Host) {
	t.Helper()
	password, err := m.Secret("app")
	harness.Must(t, err)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		got, err := m.leader.Exec(ctx, "env", "PGPASSWORD="+password, "psql", "-XAt", "-h", m.repository.Address.String(),
			"-p", "5001", "-U", "app", "-c", "SELECT inet_server_addr()")
		if strings.TrimSpace(got) != h.Address.String() {
			return errors.Join(fmt.Errorf("readers get to %q, not to %s", got, h.Name), err)
		}
		return nil
	})
}

func (m membersLab) fallBehind(t *testing.T) {
	m.awaitReaders(t, m.replica)
	lift := slowlab.Starve(t, m.replica, "^postgres: members: startup", 3*time.Millisecond)
	m.writeRecords(t)
	m.awaitReaders(t, m.leader)
	m.awaitStatus(t, "db2 is catching up")
	harness.Exec(t, m.leader, "systemd-run", "--collect", "--unit=bulk", "--uid=postgres", "--property=RuntimeMaxSec=70",
		"sh", "-c", `while sleep 0.5; do psql -c "SELECT pg_logical_emit_message(true, '', repeat('x', 2000000))"; done`)
	m.awaitStatus(t, "db2 falls further behind", "/s, and the leader writes ")
	harness.Exec(t, m.leader, "systemctl", "stop", "bulk")
	lift()
	m.awaitReaders(t, m.replica)
}

func (m membersLab) recoverFromCrash(t *testing.T) {
	const recovery = "^/usr/lib/.*/postgres --single"
	harness.SQL(t, m.leader, "CHECKPOINT")
	m.writeRecords(t)
	m.writeRecords(t)
	harness.Exec(t, m.leader, "sh", "-c", "systemctl kill --signal=KILL patroni; systemctl stop patroni")
	thaw := slowlab.Freeze(t, m.leader, recovery)
	m.startSite(t).WantStandstill(t, 2, "crash recovery made no progress", "a signal has stopped")
	lift := slowlab.Starve(t, m.leader, recovery, 60*time.Millisecond)
	thaw()
	run := m.startSite(t)
	status := m.awaitStatus(t, "db1 is recovering", "crash recovery: ")
	if strings.Contains(status.Output(), "is stopped") {
		t.Error("the status calls the recovery stopped")
	}
	run.AwaitOutlasted(t, "crash recovery")
	lift()
	run.Wait(t).Want(t, 0)
}

func (m membersLab) copyLeader(t *testing.T) {
	direct := m.Endpoint(t, 5432) // the balancer would share the limited port
	direct.Host = m.leader.Address.String()
	writes := harness.WriteTo(t, direct, "copied")
	harness.Exec(t, m.replica, "chmod", "0644", "/etc/pgbackrest/copy-replica") // so that no backup is used
	harness.SQL(t, m.leader, "CREATE TABLE noise AS SELECT sha512(n::text::bytea) FROM generate_series(1, 500000) n")
	harness.AwaitAnswer(t, m.replica, "postgres", "SELECT to_regclass('noise')", "noise")
	slowlab.LimitRate(t, m.leader, 5432, 400_000)
	run := m.startReinit(t)
	run.AwaitOutlasted(t, "copy by pg_basebackup")
	run.Wait(t).Want(t, 0).WantMentions(t, "db2 is still cloning")
	writes.Finish(t, t.Name(), 10*time.Second) // the status must tell without a client that a commit would wait
	harness.Exec(t, m.leader, "patronictl", "-c", "/etc/patroni/config.yml", "edit-config", "--force", "--quiet",
		"--set=synchronous_mode=true", "--set=synchronous_mode_strict=true")
	m.awaitStatus(t, "copy to db2: ", "can write no", "commits on db1 wait for a synchronous replica")
	slowlab.Freeze(t, m.replica, "pg_basebackup")
	m.startReinit(t).WantStandstill(t, 2, "copy by pg_basebackup made no progress", "a signal has stopped")
}

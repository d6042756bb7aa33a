//go:build integration

package reboots

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const maxGap = 5 * time.Second

// TestReboot reboots every host of the example reference while psql writes through port 6432. That takes four runs:
// two are killed, and in one a host does not come back.
func TestReboot(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "reboot", "db1", "db2", "db3", "lb1", "lb2")
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	m.Site(t).Want(t, 0)

	harness.Exec(t, m.Host("lb2"), "systemctl", "stop", "pgbouncer")
	m.run(t, "reboot.yml").Want(t, harness.ExitRefused).WantMentions(t, "PgBouncer on lb2 is unhealthy")
	harness.Exec(t, m.Host("lb2"), "systemctl", "start", "pgbouncer")
	leader := m.Leader(t).Name
	m.run(t, "reboot.yml", "-l", leader, "--check").Want(t, harness.ExitWouldChange).WantMentions(t, "switchover to")
	order := listPlannedReboots(m.run(t, "reboot.yml", "--check").Want(t, harness.ExitWouldChange))
	if len(order) != len(m.Hosts) || order[4] != leader {
		t.Fatalf("the plan reboots %v, and %s is the leader", order, leader)
	}
	m.wantShutdowns(t)

	w := m.writeThroughPooler(t)
	m.runUntil(t, "the host is back", "reboot.yml")
	m.awaitBoot(t, 1)
	if !m.isLockHeld(t) {
		t.Error("the maintenance lock did not last through the reboot")
	}

	m.failNext.Store(true)
	m.run(t, "reboot.yml", "-e", "{os: {reboot_timeout: 30s}}").Want(t, harness.ExitUnreachable).
		WantMentions(t, order[1]+" is not back 30s after")
	m.wantShutdowns(t, order[:2]...)
	w.AwaitWrites(t, maxGap)
	close(m.repaired)
	m.awaitBoot(t, 2)

	m.runUntil(t, "hand over the virtual IPs", "reboot.yml")
	m.AwaitUnlocked(t)
	m.run(t, "reboot.yml").Want(t, 0)
	m.wantShutdowns(t, order...)
	finishWithoutErrors(t, w, "reboot of all hosts of reference")
	if m.isLockHeld(t) {
		t.Error("the maintenance lock is still held")
	}
	if next := listPlannedReboots(m.run(t, "reboot.yml", "--check")); len(next) != len(m.Hosts) {
		t.Errorf("the next run would reboot only %v", next)
	}
	m.Site(t).WantUnchanged(t, len(m.Hosts))
}

// TestRebootOfBalancers moves the virtual IP under a session that stays open, and under new connections.
func TestRebootOfBalancers(t *testing.T) {
	t.Parallel()
	for mover, options := range map[string]string{
		"keepalived": "", "pacemaker": "secret: !file secrets/pacemaker, i_accept_split_brain: true, ",
	} {
		t.Run(mover, func(t *testing.T) {
			m := startMachines(t, "reboot-"+mover, "db1", "lb1", "lb2", "lb3") // Pacemaker needs three
			harness.Must(t, m.Describe(t.Context(), harness.Binary(t), strings.NewReplacer(
				", db2: {}, db3: {}", "", "    db2:", "#", "    db3:", "    lb3:", "lb2: {}", "lb2: {}, lb3: {}",
			).Replace(harness.ReadExample(t, "reference"))))
			harness.WriteFile(t, m.Dir+"/secrets/pacemaker", strings.Repeat("secret", 6))
			m.RewriteInventory(t, "keepalived: {", mover+": {"+options)
			m.Site(t).Want(t, 0)
			patient := m.PrintedEndpoint(t)
			patient.ConnectTimeout = time.Minute // new connections wait during the handover; maxGap bounds that
			w, session := m.writeThroughPooler(t), harness.WriteTo(t, patient, "session")
			m.run(t, "reboot.yml", "-l", "balancers").Want(t, 0).WantMentions(t, "client sessions closed: 1")
			finishWithoutErrors(t, w, "reboot of the balancers with "+mover)
			session.AwaitWrites(t, maxGap)
			session.Finish(t, "the same for an open session", maxGap)
			if rebooted := m.listShutdowns(); session.Ledger.Errors != 1 || len(rebooted) != 3 {
				t.Errorf("rebooted %v; the session saw %d errors, the last %v", rebooted, session.Ledger.Errors,
					session.Ledger.Last)
			}
		})
	}
}

// TestRebootOfMonitor reboots a host that cannot take the maintenance lock.
func TestRebootOfMonitor(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "reboot-monitor", "db1", "mon1")
	inventory := harness.ReadFile(t, harness.Testdata(t, "monitored-member.yml"))
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), string(inventory)))
	m.Site(t).Want(t, 0)
	m.run(t, "reboot.yml", "-l", "mon1").Want(t, 0)
	m.wantShutdowns(t, "mon1")
}

func listPlannedReboots(r harness.Result) (hosts []string) {
	for _, e := range r.Events {
		if e.Event == "plan" && strings.HasPrefix(e.Why, "reboot: ") {
			hosts = append(hosts, e.Host)
		}
	}
	return hosts
}

func (m *machines) writeThroughPooler(t *testing.T) *harness.Traffic {
	t.Helper()
	connection := m.StartClients(t).Connect(t)
	if !strings.Contains(connection.Printed.Psql, "6432") {
		t.Fatalf("not the pooler's port: %s", connection.Printed.Psql)
	}
	return connection.WriteByPsql(t, "reboots")
}

func finishWithoutErrors(t *testing.T, w *harness.Traffic, what string) {
	t.Helper()
	w.AwaitWrites(t, maxGap)
	w.Finish(t, what, maxGap)
	if w.Ledger.Errors > 0 {
		t.Errorf("psql saw %d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}

// awaitBoot waits until sshd runs on the host of the n-th reboot. Its other services may still be starting.
func (m *machines) awaitBoot(t *testing.T, n int) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		hosts := m.listShutdowns()
		if len(hosts) < n {
			return errors.New("no host has shut down")
		}
		_, err := m.Host(hosts[n-1]).Exec(ctx, "sh", "-c", "systemctl is-active ssh && test ! -e /run/nologin")
		return err
	})
}

func (m *machines) isLockHeld(t *testing.T) bool {
	t.Helper()
	return harness.Etcdctl(t, m.Host("db3"), "get", "/pgrun/reference/turn") != ""
}

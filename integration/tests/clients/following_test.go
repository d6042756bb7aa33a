//go:build integration

package clients

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestClientsFollow checks what does and does not end the sessions of clients at the virtual IP.
func TestClientsFollow(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "follow", Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}, Extras: lab.Extras{Stage: "installed"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	c.Site(t).Want(t, 0)
	f := followLab{c}
	t.Run("idle", f.logIdleCPU)
	t.Run("Patroni is killed", func(t *testing.T) {
		f.wantNoErrorDuring(t, "killed", func() {
			harness.Exec(t, c.Leader(t), "systemctl", "kill", "--kill-whom=main", "--signal=KILL", "patroni")
			time.Sleep(2 * time.Second) // several checks fail
			f.awaitHealthy(t)
		})
	})
	t.Run("HAProxy is reloaded", func(t *testing.T) {
		f.wantNoErrorDuring(t, "reloaded", func() {
			for range 3 {
				harness.Exec(t, f.findHolder(t), "systemctl", "reload", "haproxy")
				time.Sleep(time.Second)
			}
		})
	})
	t.Run("a switchover", func(t *testing.T) {
		for round := range 3 {
			writer := harness.WriteTo(t, c.Endpoint(t, 6432), fmt.Sprint("switchover", round))
			harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
			writer.AwaitWrites(t, harness.HeldGap)
			if writer.Finish(t, "switchover", harness.HeldGap); writer.Ledger.Errors > 0 {
				t.Errorf("%d writes failed, the last with: %v", writer.Ledger.Errors, writer.Ledger.Last)
			}
		}
	})
	t.Run("the leader is silent", f.checkSilentLeader)
	t.Run("clients are held", f.checkHeldClients)
	t.Run("a process of the pooler is frozen", func(t *testing.T) {
		f.checkAddressLeaves(t, "frozen", "kill --signal=STOP pgbouncer", "kill --signal=CONT pgbouncer")
	})
	t.Run("the pooler is stopped", func(t *testing.T) {
		f.checkAddressLeaves(t, "stopped", "stop "+poolerUnits, "start pgbouncer")
	})
	t.Run("all poolers are stopped", f.checkAddressStays)
	t.Run("no balancer has the address", f.checkLostAddress)
}

const poolerUnits = "pgbouncer pgbouncer-process@2"

type followLab struct{ *harness.Cluster }

// logIdleCPU logs what each member's Patroni uses, most of it for the checks of the two balancers.
func (f followLab) logIdleCPU(t *testing.T) {
	const script = `stat=/proc/$(systemctl show --value -p MainPID patroni)/stat
before=$(awk '{print $14 + $15}' $stat); sleep 5; awk -v before=$before '{print ($14 + $15 - before) / 5}' $stat`
	for _, name := range []string{"db1", "db2", "db3"} {
		t.Logf("measured: Patroni on %s uses %s %% of a core", name,
			strings.TrimSpace(harness.Exec(t, f.Host(name), "sh", "-c", script)))
	}
	harness.Run(t, "status", "-i", f.Inventory()).Want(t, 0)
}

func (f followLab) wantNoErrorDuring(t *testing.T, name string, event func()) {
	writers := []*harness.Traffic{
		harness.WriteTo(t, f.Endpoint(t, 5000), name+"_direct"), harness.WriteTo(t, f.Endpoint(t, 6432), name+"_pooled"),
	}
	event()
	for _, w := range writers {
		w.AwaitWrites(t, harness.HeldGap)
		if w.Finish(t, name, harness.HeldGap); w.Ledger.Errors > 0 {
			t.Errorf("%d writes failed, the last with: %v", w.Ledger.Errors, w.Ledger.Last)
		}
	}
}

// checkSilentLeader freezes the leader's host, whose kernel still accepts connections.
func (f followLab) checkSilentLeader(t *testing.T) {
	f.AwaitSyncReplica(t, "quorum_standby")
	lost := f.Leader(t)
	writers := map[int]*harness.Traffic{}
	for _, port := range []int{5000, 6432} {
		writers[port] = harness.WriteTo(t, f.Endpoint(t, port), fmt.Sprint("silent", port))
	}
	harness.Must(t, lost.Pause(t.Context()))
	time.Sleep(time.Second) // for acknowledgements that are on their way
	for _, w := range writers {
		w.AwaitWrites(t, time.Minute)
	}
	harness.Must(t, lost.Unpause(t.Context()))
	f.awaitHealthy(t)
	for port, w := range writers {
		w.Finish(t, fmt.Sprint("a silent leader, port ", port), time.Minute)
	}
	// The first commit also depends on the replicas, so the times are taken from the logs.
	leader, holder := f.Leader(t), f.findHolder(t)
	promoted, err := time.Parse("2006-01-02 15:04:05.000 MST",
		findLogEntry(t, leader, "database system is ready to accept connections").Timestamp)
	harness.Must(t, err)
	for line, budget := range map[string]time.Duration{
		"Server writes/" + leader.Name + " is UP":        400 * time.Millisecond,
		"Server writes/" + lost.Name + " is DOWN":        400 * time.Millisecond,
		"Server pooled-checks/" + lost.Name + " is DOWN": time.Second,
	} {
		last := harness.Exec(t, holder, "sh", "-c", `journalctl -u haproxy -o short-unix | grep -F "$0" | tail -n 1`, line)
		var seconds float64
		_, err := fmt.Sscan(last, &seconds)
		harness.Must(t, err)
		late := time.UnixMilli(int64(seconds * 1000)).Sub(promoted)
		t.Logf("measured: %q came %.2f s after the promotion", line, late.Seconds())
		harness.CheckGap(t, line, late, budget)
	}
}

func (f followLab) hasAddress(t *testing.T, h *lab.Host) bool {
	return strings.Contains(harness.Exec(t, h, "ip", "-brief", "address"), fmt.Sprintf(" %s/", f.Entry()))
}

func (f followLab) findHolder(t *testing.T) *lab.Host {
	t.Helper()
	for _, h := range f.Balancers() {
		if f.hasAddress(t, h) {
			return h
		}
	}
	t.Fatal("no balancer has the virtual IP")
	return nil
}

// checkHeldClients leaves a pause as a killed run does. The address must stay, and status must say until when.
func (f followLab) checkHeldClients(t *testing.T) {
	holder := f.findHolder(t)
	harness.Exec(t, holder, "sh", "-c", "systemd-run --collect --unit=pgrun-release-clients --on-active=30 true; "+
		"/usr/libexec/pgrun/pgrun __host pooler-pause /run/pgbouncer 6432")
	f.wantFault(t, "pooler-paused", "at the latest")
	time.Sleep(8 * time.Second) // several checks
	if now := f.findHolder(t); now.Name != holder.Name {
		t.Errorf("the address has moved to %s", now.Name)
	}
	harness.Exec(t, holder, "systemctl", "kill", "--signal=USR2", "pgbouncer")
	harness.Exec(t, holder, "systemctl", "stop", "pgrun-release-clients.timer")
	if log := harness.Exec(t, holder, "journalctl", "-u", "pgbouncer", "--since=-8s"); strings.Contains(log, "nouser") {
		t.Errorf("PgBouncer logs the checks:\n%s", log)
	}
}

func (f followLab) wantFault(t *testing.T, code, text string) {
	t.Helper()
	for _, e := range harness.Run(t, "status", "--output", "json", "-i", f.Inventory()).Want(t, 6).Events {
		if e.Code == code && strings.Contains(e.Why, text) {
			t.Log(e.Why)
			return
		}
	}
	t.Errorf("status has no fault %s with %q", code, text)
}

func (f followLab) checkAddressLeaves(t *testing.T, name, breaks, repairs string) {
	const bound = 15 * time.Second
	holder, writer := f.findHolder(t), harness.WriteTo(t, f.Endpoint(t, 6432), name)
	harness.Exec(t, holder, "sh", "-c", "systemctl "+breaks)
	t.Cleanup(func() { _, _ = holder.Exec(context.Background(), "sh", "-c", "systemctl "+repairs) })
	began := time.Now()
	harness.Eventually(t, 3*bound, func(context.Context) error {
		if f.hasAddress(t, holder) {
			return fmt.Errorf("%s still has the address", holder.Name)
		}
		return nil
	})
	t.Logf("measured: the address left a %s pooler after %.1f s", name, time.Since(began).Seconds())
	writer.AwaitWrites(t, 3*bound)
	writer.Finish(t, "a "+name+" pooler", bound)
	harness.Exec(t, holder, "sh", "-c", "systemctl "+repairs)
	f.awaitHealthy(t)
}

func (f followLab) checkAddressStays(t *testing.T) {
	holder := f.findHolder(t)
	stop := func(isHolder bool) {
		for _, h := range f.Balancers() {
			if (h.Name == holder.Name) == isHolder {
				harness.Exec(t, h, "sh", "-c", "systemctl stop "+poolerUnits)
			}
		}
	}
	writer := harness.WriteTo(t, f.Endpoint(t, 5000), "unpooled")
	stop(false)
	stop(true)
	time.Sleep(8 * time.Second) // several checks
	writer.AwaitWrites(t, harness.HeldGap)
	if writer.Finish(t, "no pooler", harness.HeldGap); writer.Ledger.Errors > 0 {
		t.Errorf("%d writes failed, the last with: %v", writer.Ledger.Errors, writer.Ledger.Last)
	}
	for _, h := range f.Balancers() {
		harness.Exec(t, h, "systemctl", "start", "pgbouncer")
	}
	f.awaitHealthy(t)
}

// checkLostAddress takes the holder out of the inventory while it keeps the address.
func (f followLab) checkLostAddress(t *testing.T) {
	name := f.findHolder(t).Name
	inventory, err := os.ReadFile(f.Inventory())
	harness.Must(t, err)
	holder := regexp.MustCompile(`(?m)^ *` + name + `: \{.*\n|, ` + name + `: \{\}|` + name + `: \{\}, `)
	harness.Must(t, os.WriteFile(f.Inventory(), holder.ReplaceAll(inventory, nil), 0o600))
	f.wantFault(t, "writes-impossible", "no balancer has the virtual IP")
}

func (f followLab) awaitHealthy(t *testing.T) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", f.Inventory()); r.Code != 0 {
			return fmt.Errorf("status exits with %d", r.Code)
		}
		return nil
	})
}

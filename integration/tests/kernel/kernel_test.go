//go:build integration

package kernel

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	watchdogState = "cat /sys/class/watchdog/watchdog0/state"
	watchdogReset = "softdog: Initiating system reboot" // on the console
)

// TestKernel runs bare-minimum with synchronous commits, and db1 as a virtual machine. Each subtest can run alone.
func TestKernel(t *testing.T) {
	t.Parallel()
	c := startLab(t, "kernel", lab.VMConfig{
		Name:     "db1",
		MemoryMB: 9 << 10, // enough to get huge pages
		Files:    map[string]string{"/etc/apparmor.d/usr.sbin.rsyslogd": rsyslogProfile},
	}, "db2", "vote1")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	c.RewriteInventory(t, "    patroni:\n", "    patroni:\n      synchronous_mode: quorum\n",
		"db1: {ansible_host:", `db1: {
      patroni: {watchdog: required},
      os: {sysctl: {vm.vfs_cache_pressure: "77"}, time_servers: [`+c.Host("vote1").Address.String()+`]},
      logging: {forward: db2, ca_certificate: !file ca.crt},
      ansible_host:`)
	c.runPlaybook(t, "site.yml").Want(t, 0)

	t.Run("Settings", c.checkSettings)
	t.Run("AppArmor", c.checkAppArmor)
	t.Run("Watchdog", c.checkWatchdog)
	t.Run("PowerCut", c.checkPowerCut)
	t.Run("KernelUpdate", c.checkKernelUpdate)
	t.Run("SecondRun", func(t *testing.T) { c.runPlaybook(t, "site.yml").WantUnchanged(t, len(c.Hosts)) })
}

// checkSettings checks that what pgrun configures is in effect in the kernel.
func (c cluster) checkSettings(t *testing.T) {
	c.wantOutput(t, "sysctl -n vm.swappiness vm.dirty_bytes net.ipv4.tcp_max_syn_backlog vm.vfs_cache_pressure",
		"1\n536870912\n8192\n77")
	c.wantOutput(t, `cd /sys/kernel/mm/transparent_hugepage; grep -ho '\[.*\]' enabled defrag`, "[never]\n[never]")
	c.wantOutput(t, psqlScript("SHOW huge_pages_status"), "on")
	c.wantOutput(t, "stat --format=%U /dev/watchdog", "postgres")
	// The OOM killer takes a backend before Patroni.
	c.wantOutput(t, "cat /proc/"+mainPID("patroni")+"/oom_score_adj", "-900")
	c.wantOutput(t, psqlScript("SELECT pg_read_file('/proc/self/oom_score_adj')"), "0")
}

// checkWatchdog freezes the leader's Patroni, while its PostgreSQL keeps running.
func (c cluster) checkWatchdog(t *testing.T) {
	c.makeVMLeader(t)
	boot, traffic := c.readBootID(t), c.startWriting(t, "watchdog")
	c.runScript(t, "kill -STOP "+mainPID("patroni"))
	c.awaitFailover(t)
	if !strings.Contains(c.vm.ReadConsole(t.Context()), watchdogReset) {
		t.Error("db2 is the leader, and the watchdog has not reset db1")
	}
	traffic.AwaitWrites(t, maxWait)
	traffic.Finish(t, "frozen Patroni", harness.LostNorm+harness.FailoverGapWithEtcd)
	c.checkRejoin(t, boot, traffic)
}

func (c cluster) checkPowerCut(t *testing.T) {
	c.makeVMLeader(t)
	boot, traffic := c.readBootID(t), c.startWriting(t, "power_cut")
	c.cutPower(t)
	c.awaitFailover(t)
	harness.Must(t, c.vm.Host.PowerOn(t.Context()))
	traffic.AwaitWrites(t, maxWait)
	traffic.Finish(t, "power cut", harness.LostNorm+harness.FailoverGapWithEtcd)
	c.checkRejoin(t, boot, traffic)
	c.wantUnsyncedFileLost(t)
}

// cutPower kills QEMU right after the guest has written a file without fsync.
func (c cluster) cutPower(t *testing.T) {
	t.Helper()
	c.runScript(t, "echo written >/root/unsynced")
	harness.Must(t, c.vm.Host.Kill(t.Context()))
}

// wantUnsyncedFileLost proves that the power cut was one. A killed container would still have the file.
func (c cluster) wantUnsyncedFileLost(t *testing.T) {
	t.Helper()
	c.wantOutput(t, "find /root -name unsynced -size +0", "")
}

// makeVMLeader returns when db1 is the leader, its watchdog is armed, and commits wait for db2.
func (c cluster) makeVMLeader(t *testing.T) {
	t.Helper()
	if c.Leader(t) != c.vm.Host {
		c.AwaitSyncReplicaNamed(t, "db1")
		c.runPlaybook(t, "switchover.yml", "-e", "to=db1").Want(t, 0)
	}
	c.AwaitSyncReplicaNamed(t, "db2")
	c.awaitOutput(t, watchdogState, "active")
}

func (c cluster) awaitFailover(t *testing.T) {
	t.Helper()
	harness.Eventually(t, maxWait, func(ctx context.Context) error {
		members, err := c.Members(ctx)
		if err != nil {
			return err
		}
		if leader := lab.Leader(members); leader == nil || leader.Name != "db2" {
			return fmt.Errorf("db2 is not the leader: %+v", members)
		}
		return nil
	})
}

// checkRejoin checks that db1 boots again and becomes a replica with all rows and settings, without a run of site.yml.
func (c cluster) checkRejoin(t *testing.T, formerBoot string, traffic *harness.Traffic) {
	t.Helper()
	harness.Must(t, c.vm.AwaitBoot(t.Context(), formerBoot))
	c.AwaitMembers(t, maxWait)
	c.awaitRows(t, traffic)
	c.checkSettings(t)
	c.wantOutput(t, watchdogState, "inactive")
	c.awaitHealthy(t)
}

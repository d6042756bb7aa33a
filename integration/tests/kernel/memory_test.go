//go:build integration

package kernel

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	limitsDropIn = "/etc/systemd/system/patroni.service.d/pgrun_limits.conf"
	kernelMemory = "sysctl -n vm.nr_hugepages vm.overcommit_memory"
	startTime    = "SELECT pg_postmaster_start_time()"
)

// TestMemoryVM tolerates a busy machine: etcd is not on the guest, and Patroni has long timeouts and no watchdog.
func TestMemoryVM(t *testing.T) {
	t.Parallel()
	c := startLab(t, "memory-vm", lab.VMConfig{Name: "db1", MemoryMB: 9 << 10}, "db2", "vote1")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	c.RewriteInventory(t, "{db1: {}, db2: {}, vote1: {}}", "{vote1: {}}",
		"    patroni:\n", "    patroni:\n      rto: wide\n      loop_wait: 5\n      watchdog: \"off\"\n",
		"db1: {ansible_host:", `db1: {os: {sysctl: {vm.overcommit_memory: "2"}}, ansible_host:`)
	c.runPlaybook(t, "site.yml").Want(t, 0)

	t.Run("KilledBackend", c.checkKilledBackend)
	t.Run("SmallerHost", c.checkSmallerHost)
	t.Run("DefaultPolicy", c.checkDefaultPolicy)
}

func (c cluster) checkKilledBackend(t *testing.T) {
	if c.Leader(t) != c.vm.Host {
		c.runPlaybook(t, "switchover.yml", "-e", "to=db1").Want(t, 0)
	}
	c.wantOutput(t, "cat /sys/fs/cgroup/system.slice/patroni.service/pids.max", "max")
	c.runScript(t, psqlScript("CREATE TABLE kept AS SELECT 1; CREATE UNLOGGED TABLE emptied AS SELECT 1"))
	// Only a primary knows the name of its WAL file, which begins with the timeline.
	identity := "echo " + mainPID("patroni") + "; " +
		psqlScript(startTime+", left(pg_walfile_name(pg_current_wal_lsn()), 8)")
	before := c.runScript(t, identity)
	c.exhaustMemory(t)
	// A crash recovery empties unlogged tables.
	c.awaitOutput(t, psqlScript("SELECT (SELECT count(*) FROM kept), count(*) FROM emptied"), "1|0")
	c.runScript(t, psqlScript("INSERT INTO kept VALUES (2)"))
	harness.AwaitAnswer(t, c.Host("db2"), "app", "SELECT count(*) FROM kept", "2")
	c.AwaitMembers(t, maxWait)
	c.wantOutput(t, identity, before)
	if leader := c.Leader(t); leader != c.vm.Host {
		t.Errorf("%s has become the leader", leader.Name)
	}
	t.Log(c.runScript(t, "journalctl --unit=patroni --lines=25"))
}

// exhaustMemory runs a query until the kernel kills its backend, and waits until systemd has noticed that.
func (c cluster) exhaustMemory(t *testing.T) {
	t.Helper()
	const limit = "systemctl set-property --runtime patroni MemoryMax="
	since := c.runScript(t, "date +@%s")
	c.runScript(t, limit+"300M; ! "+
		psqlScript("SELECT cardinality(array_agg(repeat(repeat('x', 1000), 1000) || g)) FROM generate_series(1, 600) g")+
		"; "+limit+"infinity")
	c.awaitOutput(t, "journalctl --unit=patroni --since="+since+" | grep -om1 'OOM killer'", "OOM killer")
}

// checkSmallerHost cuts the power, and boots with less memory than either the huge pages or shared_buffers had.
func (c cluster) checkSmallerHost(t *testing.T) {
	c.wantOutput(t, psqlScript("SHOW huge_pages_status"), "on")
	boot := c.readBootID(t)
	harness.Must(t, c.vm.SetMemory(t.Context(), 1800))
	c.runScript(t, "sync")
	harness.Must(t, c.vm.Host.Kill(t.Context()))
	c.awaitFailover(t) // so that Patroni begins with a crash recovery in single-user mode
	harness.Must(t, c.vm.Host.PowerOn(t.Context()))
	harness.Must(t, c.vm.AwaitBoot(t.Context(), boot))
	c.awaitOutput(t, psqlScript("SELECT current_setting('shared_buffers'), status FROM pg_stat_wal_receiver"),
		"384MB|streaming")
	c.wantOutput(t, kernelMemory, "0\n0")
	log := c.runScript(t, "journalctl --boot --unit=systemd-sysctl --unit=patroni")
	if t.Log(log); strings.Contains(log, "Cannot allocate memory") {
		t.Error("a server was started with the former settings")
	}
	c.AwaitMembers(t, maxWait)
	t.Log(harness.Run(t, "status", "-i", c.Inventory()).WantOutput(t, "[memory-reduced]").Stdout)

	started := c.runScript(t, psqlScript(startTime))
	t.Log(c.runPlaybook(t, "site.yml").Want(t, 0).Changes())
	c.wantOutput(t, psqlScript(startTime), started)
	c.wantOutput(t, "systemctl restart systemd-sysctl; "+kernelMemory, "0\n2")
	c.awaitHealthy(t)
}

// checkDefaultPolicy shows that the drop-in is what keeps Patroni running, and that a daemon-reload changes the policy.
func (c cluster) checkDefaultPolicy(t *testing.T) {
	c.runScript(t, "rm "+limitsDropIn+"; systemctl daemon-reload; sysctl vm.overcommit_memory=0")
	c.exhaustMemory(t)
	c.awaitOutput(t, `journalctl --unit=patroni | grep -om1 "result 'oom-kill'"`, "result 'oom-kill'")
}

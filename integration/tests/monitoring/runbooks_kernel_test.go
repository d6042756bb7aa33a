//go:build integration

package monitoring

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// A container shares the kernel and the clock of its machine, and has no watchdog. So the faults in this file are
// simulated, as close to their source as possible, and their runbooks are not followed.

// disarmWatchdog shows the leader's exporter the sysfs files of an inactive watchdog.
func (c *faultLab) disarmWatchdog(t *testing.T) (x fault, arm func()) {
	const device = "/run/class/watchdog/watchdog0"
	x = fault{alert: "WatchdogNotArmed", label: instanceLabel(c.primary), stated: 5 * time.Minute,
		runbook: "lets Patroni use the device"}.causedBy(func() {
		harness.Exec(t, c.primary, "sh", "-ec", "mkdir -p $0; echo Software Watchdog >$0/identity; echo inactive >$0/state",
			device)
		overrideExporter(t, c.primary, "BindReadOnlyPaths=/run/class:/sys/class")
	})
	return x, func() { harness.Exec(t, c.primary, "sh", "-c", "echo active >$0/state", device) }
}

// stopClock makes an exporter report a fixed time from a file. libfaketime does not work on Go programs, and time
// namespaces do not shift the wall clock.
func (c *faultLab) stopClock(t *testing.T) (x fault, set func()) {
	const file = textFiles + "/clock.prom"
	h := c.Host("lb2")
	start := harness.Exec(t, h, "sh", "-c", "systemctl cat prometheus-node-exporter | grep ^ExecStart= | tail -n 1")
	x = fault{alert: "ClockOff", label: instanceLabel(h), stated: 5 * time.Minute,
		runbook: "os.time_servers"}.causedBy(func() {
		overrideExporter(t, h, "ExecStart=\n"+start+" --no-collector.time")
		harness.Exec(t, h, "sh", "-c", "echo node_time_seconds $(($(date +%s) - 10)) >"+file)
	})
	return x, func() {
		harness.Exec(t, h, "rm", file)
		overrideExporter(t, h, "")
	}
}

// overrideExporter restarts a host's exporter with a systemd drop-in.
func overrideExporter(t *testing.T, h *lab.Host, settings string) {
	t.Helper()
	harness.Exec(t, h, "sh", "-ec", `mkdir -p $0; printf '[Service]\n%s\n' "$1" >$0/zz-test.conf
systemctl daemon-reload; systemctl restart prometheus-node-exporter`,
		"/run/systemd/system/prometheus-node-exporter.service.d", settings)
}

// bootOlderKernel puts a newer kernel into /boot, and runs the helper command that real hosts run at boot.
func (c *faultLab) bootOlderKernel(t *testing.T) (x fault, bootNewest func()) {
	h := c.Host("lb1")
	text := "/usr/libexec/pgrun/pgrun __host kernel-metrics " + textFiles + ` "$(uname -r)"`
	boot := func(prelude string) { // the helper command counts whole seconds, so move the boot time into the next second
		harness.Exec(t, h, "unshare", "--mount", "sh", "-ec", "echo -1.0 >/run/uptime; mount --bind /run/uptime "+
			"/proc/uptime\n"+prelude+"\n"+text)
	}
	x = fault{alert: "OlderKernel", label: instanceLabel(h), stated: time.Minute,
		runbook: "GRUB_DEFAULT"}.causedBy(func() { boot("touch /boot/vmlinuz-99.1.0") })
	return x, func() { boot("uname() { echo 99.1.0; }") }
}

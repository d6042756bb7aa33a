//go:build integration

package monitoring

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// A container has the kernel and the clock of its machine, and no watchdog. So the faults in this file are
// pretended, as near to their source as can be, and their runbooks are not tried.

// disarmWatchdog shows the leader's exporter the files that the kernel has for a watchdog that nobody uses.
func (c *troubled) disarmWatchdog(t *testing.T) (x trouble, arm func()) {
	const device = "/run/class/watchdog/watchdog0"
	x = trouble{alert: "WatchdogNotArmed", label: instance(c.primary), stated: 5 * time.Minute, runbook: "lets Patroni use the device"}.by(func() {
		harness.Exec(t, c.primary, "sh", "-ec", "mkdir -p $0; echo Software Watchdog >$0/identity; echo inactive >$0/state",
			device)
		overrideExporter(t, c.primary, "BindReadOnlyPaths=/run/class:/sys/class")
	})
	return x, func() { harness.Exec(t, c.primary, "sh", "-c", "echo active >$0/state", device) }
}

// stopClock has an exporter tell a time from a file. It is a Go program, which libfaketime does not reach, and
// time namespaces do not move the date.
func (c *troubled) stopClock(t *testing.T) (x trouble, set func()) {
	const file = textFiles + "/clock.prom"
	h := c.Host("lb2")
	start := harness.Exec(t, h, "sh", "-c", "systemctl cat prometheus-node-exporter | grep ^ExecStart= | tail -n 1")
	x = trouble{alert: "ClockOff", label: instance(h), stated: 5 * time.Minute, runbook: "os.time_servers"}.by(func() {
		overrideExporter(t, h, "ExecStart=\n"+start+" --no-collector.time")
		harness.Exec(t, h, "sh", "-c", "echo node_time_seconds $(($(date +%s) - 10)) >"+file)
	})
	return x, func() {
		harness.Exec(t, h, "rm", file)
		overrideExporter(t, h, "")
	}
}

// overrideExporter restarts a host's exporter with further settings of its unit.
func overrideExporter(t *testing.T, h *lab.Host, settings string) {
	t.Helper()
	harness.Exec(t, h, "sh", "-ec", `mkdir -p $0; printf '[Service]\n%s\n' "$1" >$0/zz-test.conf
systemctl daemon-reload; systemctl restart prometheus-node-exporter`, "/run/systemd/system/prometheus-node-exporter.service.d", settings)
}

// bootOlderKernel puts a newer kernel into /boot, and runs what hosts other than containers run at boot.
func (c *troubled) bootOlderKernel(t *testing.T) (x trouble, bootNewest func()) {
	h := c.Host("lb1")
	text := "/usr/libexec/pgrun/pgrun __host kernel-metrics " + textFiles + ` "$(uname -r)"`
	boot := func(prelude string) { // the verb counts whole seconds, so the boot is put into the next one
		harness.Exec(t, h, "unshare", "--mount", "sh", "-ec", "echo -1.0 >/run/uptime; mount --bind /run/uptime "+
			"/proc/uptime\n"+prelude+"\n"+text)
	}
	x = trouble{alert: "OlderKernel", label: instance(h), stated: time.Minute, runbook: "GRUB_DEFAULT"}.by(func() { boot("touch /boot/vmlinuz-99.1.0") })
	return x, func() { boot("uname() { echo 99.1.0; }") }
}

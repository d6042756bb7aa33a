//go:build integration

package kernel

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkKernelUpdate lets system-upgrade.yml install a newer kernel on the leader, under a writing client.
func (c cluster) checkKernelUpdate(t *testing.T) {
	for _, container := range []string{"db2", "vote1"} { // the mirror may have updates that would reboot them
		harness.Exec(t, c.Host(container), "truncate", "--size=0", "/etc/apt/sources.list.d/debian.sources")
	}
	c.AwaitMembers(t, maxWait)
	c.makeVMLeader(t)
	c.awaitHealthy(t)
	boot, former := c.readBootID(t), c.runScript(t, "uname -r")
	newest := c.runScript(t, "apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: linux-image-//p'")
	if newest == former {
		t.Fatalf("apt offers no newer kernel than %s", former)
	}
	resets := strings.Count(c.vm.ReadConsole(t.Context()), watchdogReset)
	traffic := c.startWriting(t, "kernel_update")
	// Two rows a second leave the guest's CPU to dpkg.
	c.runScript(t, "runuser -u postgres -- psql -X app -c "+
		"'ALTER TABLE kernel_update ADD CHECK (pg_sleep(0.5) IS NOT NULL) NOT VALID'")

	c.runPlaybook(t, "system-upgrade.yml").Want(t, 0).WantMentions(t, "rebooted, kernel "+former)
	c.wantOutput(t, "uname -r", newest)
	t.Logf("measured: kernel %s -> %s", former, newest)
	if strings.Count(c.vm.ReadConsole(t.Context()), watchdogReset) != resets {
		t.Error("the watchdog reset the host during a planned reboot")
	}
	traffic.AwaitWrites(t, maxWait)
	traffic.Finish(t, "kernel update", harness.SwitchoverNorm)
	c.checkRejoin(t, boot, traffic)

	boot = c.readBootID(t)
	c.runPlaybook(t, "system-upgrade.yml").WantUnchanged(t, len(c.Hosts))
	if c.readBootID(t) != boot {
		t.Error("the second run rebooted the host")
	}
}

//go:build integration

package gate

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// readOnlyCgroup2 gives a host what Docker gives it on a machine with cgroup v2, also on a machine with v1.
const readOnlyCgroup2 = `
if [ ! -e /sys/fs/cgroup/cgroup.controllers ]; then
	umount -R /sys/fs/cgroup
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
	echo $$ > $(mktemp -d /sys/fs/cgroup/pgrun-lab-XXXXXX)/cgroup.procs
	exec unshare --cgroup sh -ec 'umount /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup
		mount -o remount,bind,ro /sys/fs/cgroup; exec sh -ec "$0"' "$1"
fi
`

// installBesideAnotherApt runs the script $0 while each of apt's locks is held in turn.
const installBesideAnotherApt = `
rm /etc/apt/sources.list.d/*
for lock in /var/lib/apt/lists/lock /var/lib/dpkg/lock-frontend; do
	python3 -c 'import fcntl, sys, time
f = open(sys.argv[1], "w"); fcntl.lockf(f, fcntl.LOCK_EX); open("/run/held", "w"); time.sleep(60)' $lock &
	holder=$!
	until rm /run/held 2>/dev/null; do sleep 0.1; done
	: > /run/output
	sh -c "$0" apt-install sudo 2>>/run/output &
	until grep waiting /run/output; do kill -0 $!; sleep 0.1; done
	kill $holder
	wait $!
done
`

// TestLabOnOtherMachines shows the lab in states that other machines have.
func TestLabOnOtherMachines(t *testing.T) {
	c := harness.StartLab(t, lab.Config{
		Name: "cgroup2", Ready: true, Hosts: []string{"one"}, Extras: lab.Extras{Boot: readOnlyCgroup2},
	})
	host := c.Host("one")

	t.Run("a host begins with a read-only cgroup2", func(t *testing.T) {
		got := harness.Exec(t, host, "systemd-run", "--pipe", "--quiet", "--unit=probe", "sh", "-c",
			"stat --file-system --format=%T /sys/fs/cgroup; grep ^0: /proc/self/cgroup")
		if want := "cgroup2fs\n0::/system.slice/probe.service"; got != want {
			t.Errorf("a unit sees %q, want %q", got, want)
		}
	})

	t.Run("a boot leaves the shared kernel alone", func(t *testing.T) { harness.Exec(t, host, "sh", "-exc", bootSysctl) })

	t.Run("an installation waits for another apt", func(t *testing.T) {
		script, err := os.ReadFile(harness.RepoPath(t, "integration", "image", "apt-install.sh"))
		harness.Must(t, err)
		out := harness.Exec(t, host, "sh", "-ec", installBesideAnotherApt, string(script))
		wantMentions(t, out, "Could not get lock /var/lib/apt/lists/lock", "Could not get lock /var/lib/dpkg/lock-frontend")
	})

	config := lab.Config{Name: "test-leftovers", Dir: t.TempDir(), Ready: true, Hosts: []string{"two"}}
	t.Cleanup(func() { harness.Must(t, lab.Remove(context.Background(), config.Name)) })

	t.Run("a host that exits ends the wait", func(t *testing.T) {
		for _, restarts := range []bool{false, true} {
			failing := config
			failing.Extras = lab.Extras{Boot: "echo no disk to boot from >&2; exit 42", Reboots: restarts}
			_, err := lab.Up(t.Context(), failing)
			wantMentions(t, fmt.Sprint(err), "two: exited with code 42", "no disk to boot from")
		}
	})

	t.Run("a network that Docker keeps does not block the next lab", func(t *testing.T) {
		first, err := lab.Up(t.Context(), config)
		harness.Must(t, err)
		network, err := docker.Command(t.Context(), "inspect", "--format",
			"{{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}", first.Host("two").Container())
		harness.Must(t, err)
		network = strings.TrimSpace(network)
		_, err = docker.Command(t.Context(), "network", "connect", network, host.Container())
		harness.Must(t, err)

		second, err := lab.Up(t.Context(), config)
		harness.Must(t, err)
		if second.Subnet == first.Subnet {
			t.Errorf("both labs have %s", first.Subnet)
		}
		_, err = docker.Command(t.Context(), "network", "disconnect", network, host.Container())
		harness.Must(t, err)
	})
}

func wantMentions(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

// bootSysctl lets kernel.msgmni stand for the shared settings. It is the host's own, so a failure does no harm.
const bootSysctl = `printf '%s\n' kernel.msgmni=1234 net.core.somaxconn=1234 >/etc/sysctl.d/probe.conf
systemctl restart systemd-sysctl
test $(sysctl -n net.core.somaxconn) = 1234
test $(sysctl -n kernel.msgmni) != 1234`

package preflight

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusOfADiskWithFreeSpace(t *testing.T) {
	for _, c := range []struct{ inodes, options, want string }{
		{"100%", "rw", "has run out of inodes"},
		{"5%", "ro,relatime", "is mounted read-only"},
		{"-", "rw,errors=remount-ro", "[] <nil>"},
	} {
		h, in := healthyHost(), inventory(trixieFacts())
		h.Answer(func(run modules.Command) (string, error) { return df(run, roomy, c.inodes+" /"), nil }, "df")
		h.Put("/proc/self/mountinfo", "21 1 8:1 / / rw - ext4 /dev/sda1 "+c.options+"\n")
		s, err := in.Action(t, "db1", Name, "status").Show(t.Context(), in.Observer(t, "db1", Name, h))
		if got := fmt.Sprint(roletest.Causes(s), err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestAnotherProcessOfAStoppedServiceMayKeepItsPort(t *testing.T) {
	for unit, taken := range map[string]bool{"etcd-process@2": false, "nginx": true} {
		h := healthyHost()
		h.Put("/proc/net/tcp", "0: 0100000A:094B 00000000:0000 0A 0:0 0:0 0 0 0 4711 1\n")
		h.Put("/proc/812/cgroup", "0::/system.slice/"+unit+".service\n")
		h.PutLink("/proc/812/fd/7", "socket:[4711]")
		if _, err := inventory(trixieFacts()).Apply(t, "db1", Name, h, false); (err != nil) != taken {
			t.Errorf("%s: %v", unit, err)
		}
	}
}

func TestReadOnlyDiskQuotesTheKernel(t *testing.T) {
	h, in := healthyHost(), inventory(trixieFacts())
	h.Answer(func(run modules.Command) (string, error) { return df(run, roomy, "5% /"), nil }, "df")
	h.Put("/proc/self/mountinfo", "21 1 8:1 / / ro - ext4 /dev/sda1 rw\n")
	h.Say("eth0: link up\nEXT4-fs (sda1): Remounting filesystem read-only\n", "journalctl")
	s, err := in.Action(t, "db1", Name, "status").Show(t.Context(), in.Observer(t, "db1", Name, h))
	if got := fmt.Sprint(roletest.Causes(s), err); !strings.Contains(got, "kernel logged: EXT4-fs (sda1): Remounting") {
		t.Error(got)
	}
}

func TestOnlyTheDiskOfTheDataStopsWrites(t *testing.T) {
	v := &runner.View{Host: runner.Peer{Claims: []runner.Claims{{Role: "postgres", Folders: []string{"/data/main"}}}}}
	disks := []filesystem{{mount: "/"}, {mount: "/dat"}, {mount: "/data"}}
	for i, want := range []runner.Ability{0, 0, runner.Writes | runner.Failover} {
		if got := dependentAbilities(v, disks[i], disks); got != want {
			t.Errorf("%s: %d", disks[i].mount, got)
		}
	}
}

func TestReservedBlocksAreNotInUse(t *testing.T) {
	if got := (filesystem{size: 252, used: 18, available: 20}).checkShare(0.4); got != "is 47 % full" {
		t.Errorf("the disk %s", got)
	}
}

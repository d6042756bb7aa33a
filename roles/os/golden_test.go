package os

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func newMachine() *fake.Host {
	h := fake.New()
	h.Put("/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 db1\n")
	h.Put("/proc/self/mountinfo", "22 1 0:20 / /proc rw - proc proc rw\n")
	h.Put("/proc/meminfo", fakeMeminfo(800<<10))
	for _, key := range []string{"net/core/somaxconn", "vm/swappiness"} {
		h.Put("/proc/sys/"+key, "60\n")
	}
	h.Put("/sys/kernel/mm/transparent_hugepage/enabled", "always madvise [never]\n")
	return h
}

func TestKernelWithoutHugePages(t *testing.T) {
	h := newMachine()
	h.Delete("/sys/kernel/mm/transparent_hugepage/enabled")
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil || !strings.Contains(steps.String(), "this kernel has none") {
		t.Errorf("%v\n%s", err, steps)
	}
}

// fakeMeminfo is of a machine with 4 GiB.
func fakeMeminfo(committedKiB int) string {
	return fmt.Sprintf("MemTotal:        4194304 kB\nSwapTotal:             0 kB\nCommitted_AS:    %d kB\nHugetlb:               0 kB\n", committedKiB)
}

func TestGolden(t *testing.T) {
	for name, host := range map[string]string{"database": "db1", "balancer": "lb1"} {
		t.Run(name, func(t *testing.T) {
			steps, err := newInventory("").Apply(t, host, Name, newMachine(), true)
			if err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			roletest.Golden(t, name, steps.String())
		})
	}
}

func TestContainerKeepsItsKernelAndHostsFile(t *testing.T) {
	c := newInventory("hostname: true")
	c.Hosts[0].Facts = runner.Facts{OS: "debian", Codename: "trixie", Hostname: "x", Container: true, Memory: 4 << 30}
	h := newMachine()
	h.Put("/proc/self/mountinfo", "900 800 8:1 /x/hosts /etc/hosts rw - ext4 /dev/sda1 rw\n")
	steps, err := c.Apply(t, "db1", Name, h, true)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "container", steps.String())
}

func TestSecondRunChangesNothing(t *testing.T) {
	h := newMachine()
	for range 2 {
		steps, err := newInventory("").Apply(t, "db1", Name, h, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		h.ClearLog()
	}
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil || len(steps.Changed()) > 0 || h.Log() != "" {
		t.Errorf("%v\n%s\n%s", err, steps, h.Log())
	}
}

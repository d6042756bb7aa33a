package selfcheck_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/worker"
)

// Preparing a run scales linearly with the number of hosts. Quadratic growth would take a minute for 20,000 hosts.
func TestPreparationScalesLinearly(t *testing.T) {
	const few, times, most = 1500, 4, 6
	for _, limit := range []string{"", "postgres:&etcd"} {
		ratio := 0.0
		for range 3 { // garbage collection time varies
			ratio = measurePreparation(t, few*times, limit).Seconds() / measurePreparation(t, few, limit).Seconds()
			if ratio < most {
				break
			}
		}
		t.Logf("limit %q: %.1f", limit, ratio)
		if ratio >= most {
			t.Errorf("limit %q: %d times the hosts cost %.1f times the work", limit, times, ratio)
		}
	}
}

// measurePreparation returns the CPU time that site.yml uses before it contacts a host.
func measurePreparation(t *testing.T, hosts int, limit string) time.Duration {
	t.Helper()
	path := filepath.Join(t.TempDir(), "inventory.yml")
	if err := os.WriteFile(path, []byte(clustersOfThree(hosts)), 0o600); err != nil {
		t.Fatal(err)
	}
	began := cpuTime(t)
	problems := &config.Problems{}
	inv := inventory.Load([]string{path}, nil, problems)
	_, err := control.Prepare(t.Context(), control.Options{
		Self: worker.Hook(roles.Registry()), Registry: roles.Registry(), Inventory: inv, Problems: problems, Limit: limit,
		Playbook: playbooks.Load("site.yml", inv.Files, problems), ListOnly: true,
	})
	if err != nil {
		t.Fatalf("%.500s", err)
	}
	return cpuTime(t) - began
}

func clustersOfThree(hosts int) string {
	var listed, members strings.Builder
	for i := range hosts {
		fmt.Fprintf(&listed, "    h%d: {ansible_host: 10.%d.%d.%d, cluster: {name: c%d}}\n", i, 1+i>>16, i>>8&255, i&255, i/3)
		fmt.Fprintf(&members, "        h%d:\n", i)
	}
	text := strings.ReplaceAll(validInventory, "      hosts: {\"db[1:3]\": {}}\n", "      hosts:\n"+members.String())
	before, rest, _ := strings.Cut(text, "    db1: ")
	_, after, _ := strings.Cut(rest, "    lb1: ")
	return before + listed.String() + "    lb1: " + after
}

func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

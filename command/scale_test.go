package command

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Eight times the hosts cost about eight times the work. A role that looks at all peers for each host makes
// that up to sixty-four.
func TestWorkWithinOneClusterGrowsAsItsHostsDo(t *testing.T) {
	const few, times, limit = 1500, 8, 14
	dir := t.TempDir()
	runCPUTime(t, dir, "init", "--topology", "production", "--user", "admin", "--address", "10.0.0.20",
		"--hosts", "10.0.0.11,10.0.0.12,10.0.0.13,10.0.0.21,10.0.0.22,10.0.0.31,10.0.0.41")
	work := func(hosts int) float64 {
		var text strings.Builder
		text.WriteString("many:\n  hosts:\n")
		for i := range hosts {
			fmt.Fprintf(&text, "    h%d: {ansible_host: 10.1.%d.%d}\n", i, i/250, 1+i%250)
		}
		for _, group := range []string{"etcd", "postgres", "poolers"} {
			fmt.Fprintf(&text, "%s: {children: {many: {}}}\n", group)
		}
		if err := os.WriteFile(filepath.Join(dir, "many.yml"), []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		return runCPUTime(t, dir, "site.yml", "--syntax-check", "-i", "inventory.yml", "-i", "many.yml").Seconds()
	}
	ratio := float64(limit)
	for try := 0; try < 3 && ratio >= limit; try++ { // garbage collection time varies
		ratio = work(few*times) / work(few)
	}
	if ratio >= limit {
		t.Errorf("%d times the hosts cost %.1f times the work", times, ratio)
	}
}

// runCPUTime runs pgrun in a directory, and returns its CPU time.
func runCPUTime(t *testing.T, dir string, args ...string) time.Duration {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "pgrun", args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%.2000s", args, err, out)
	}
	return cmd.ProcessState.UserTime()
}

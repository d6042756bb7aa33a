//go:build integration || bench

package harness

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// Cluster is a lab with helper methods for tests.
type Cluster struct {
	*lab.Lab
}

// StartLab brings a lab up for one test.
func StartLab(t *testing.T, config lab.Config) *Cluster {
	t.Helper()
	if config.Dir == "" {
		config.Dir = LabDir(t)
	}
	if len(config.Hosts) == 0 {
		config.Hosts = lab.Default().Hosts
	}
	config.Name = "test-" + config.Name
	l, err := lab.Up(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			logJournals(t, l)
		}
		if t.Failed() && os.Getenv("PGRUN_KEEP") != "" {
			return
		}
		if err := l.Down(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return &Cluster{l}
}

// LogJournalsOnFailure is for a subtest: at the end of the lab, the last lines are those of later subtests.
func (c *Cluster) LogJournalsOnFailure(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			logJournals(t, c.Lab)
		}
	})
}

// logJournals keeps the evidence of what a test did not expect: a failover, a crash, a server that was marked down, or
// a virtual IP that moved.
func logJournals(t *testing.T, l *lab.Lab) {
	load, _ := os.ReadFile("/proc/loadavg") // only a hint
	t.Logf("at %s, the machine's load is %s", time.Now().UTC().Format(time.TimeOnly), load)
	logOutputOfHosts(t, l, "Patroni on",
		"journalctl -qu patroni -o cat | grep -Ev '^ |no action|Lock owner' | tail -n 40 | cut -c -200")
	logOutputOfHosts(t, l, "the balancer",
		"journalctl -q --utc -u haproxy -u pacemaker -u keepalived -n 30 | cut -c -240")
}

func logOutputOfHosts(t *testing.T, l *lab.Lab, heading, script string) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for _, h := range l.Hosts {
		lines, _ := h.Exec(ctx, "sh", "-c", script) // the host may be down
		if lines != "" {
			t.Logf("%s %s:\n%s", heading, h.Name, lines)
		}
	}
}

// LabDir returns a directory for the inventory and the key. It is removed after the test, unless PGRUN_KEEP is set.
func LabDir(t *testing.T) string {
	t.Helper()
	if os.Getenv("PGRUN_KEEP") == "" {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("", "pgrun-kept-")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the inventory is in %s", dir)
	return dir
}

// Site runs the built-in site.yml on the lab, with JSON on stdout.
func (c *Cluster) Site(t *testing.T, args ...string) Result {
	t.Helper()
	return Run(t, append([]string{"site.yml", "-i", c.Inventory(), "--output", "json"}, args...)...)
}

// execTimeout ends a command that hangs, so that the test fails with that command and its hosts' logs.
const execTimeout = 11 * time.Minute // some tests wait ten minutes for a host's lock

// Exec runs a command on a host, bypassing pgrun and sshd. It fails the test after execTimeout.
func Exec(t *testing.T, h *lab.Host, argv ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), execTimeout)
	defer cancel()
	out, err := h.Exec(ctx, argv...)
	if err != nil {
		t.Fatalf("%s: %v", h.Name, err)
	}
	return strings.TrimSpace(out)
}

// Eventually polls a check until it succeeds. On timeout it fails the test with the last error.
func Eventually(t *testing.T, within time.Duration, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Deadline(within))
	defer cancel()
	for began := time.Now(); ; {
		err := check(ctx)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("timed out after %s: %v", Deadline(within), err)
		case <-time.After(pollInterval(time.Since(began))):
		}
	}
}

// pollInterval grows with the wait, since most checks start processes on a host and take CPU from what they wait for.
// make bench measures some waits, and so keeps it short.
func pollInterval(waited time.Duration) time.Duration {
	const minInterval, maxInterval = 250 * time.Millisecond, 2 * time.Second
	if IsBenchmarking() {
		return minInterval
	}
	return min(minInterval+waited/10, maxInterval)
}

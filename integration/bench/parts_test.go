//go:build bench

package bench

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// timeSSHLogins logs in to every host at once, becomes root, and does nothing.
func timeSSHLogins(t *testing.T, c *harness.Cluster) time.Duration {
	t.Helper()
	begun := time.Now()
	var all errgroup.Group
	for _, h := range c.Hosts {
		all.Go(func() error {
			out, err := exec.CommandContext(t.Context(), "ssh", "-F", "none", "-i", filepath.Join(c.Dir, "key"), "-o", "BatchMode=yes",
				"-o", "UserKnownHostsFile="+filepath.Join(c.Dir, "known_hosts"), "admin@"+h.Address.String(), "sudo", "-n", "true").CombinedOutput()
			if err != nil {
				return fmt.Errorf("%s: %w: %s", h.Name, err, out)
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	return time.Since(begun)
}

// worker watches the workers of one run from outside: the hosts are containers, so their processes are seen here.
func worker(t *testing.T, f figures, c *harness.Cluster) {
	u, _ := watchSecondRun(t, c)
	f.atMost(t, "worker, memory at most", "%.1f MB", u.memory, 60)
	f.atMost(t, "worker, CPU at most", "%.2f s", u.cpu, 0.3)
}

// totalCPU is that of a second run: the controller, and the workers with all that they start, such as psql.
func totalCPU(t *testing.T, f figures, c *harness.Cluster) {
	var totals []time.Duration
	for range rounds {
		u, r := watchSecondRun(t, c)
		totals = append(totals, r.State.UserTime()+r.State.SystemTime()+u.total)
	}
	f.atMost(t, "second run, CPU of pgrun and its psql on all hosts", "%.2f s", median(totals).Seconds(), 2.5)
}

func watchSecondRun(t *testing.T, c *harness.Cluster) (usage, harness.Result) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	watched := make(chan usage, 1)
	go func() { watched <- watch(ctx) }()
	r := c.Site(t).WantUnchanged(t, len(c.Hosts))
	stop()
	u := <-watched
	if u.seen < len(c.Hosts) {
		t.Fatalf("%d workers were seen on %d hosts", u.seen, len(c.Hosts))
	}
	return u, r
}

// size is that of the binary, as it is and as it travels.
func size(t *testing.T, f figures) {
	file, err := os.Open(harness.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var packed counter
	z := gzip.NewWriter(&packed)
	n, err := io.Copy(z, file)
	if err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	f.atMost(t, "binary", "%.1f MB", float64(n)/1e6, 36)
	f.atMost(t, "binary, compressed (gzip)", "%.1f MB", float64(packed)/1e6, 13)
}

type counter int64

func (c *counter) Write(p []byte) (int, error) { *c += counter(len(p)); return len(p), nil }

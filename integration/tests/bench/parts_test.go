//go:build bench

package bench

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// benchWorkers measures the workers of a second run. The hosts are containers, so their processes are visible on this
// machine.
func benchWorkers(t *testing.T, f resultTable, c *harness.Cluster) {
	var memory, cpu []float64
	for range harness.MinRuns {
		u, _ := watchSecondRun(t, c)
		memory, cpu = append(memory, u.memory), append(cpu, u.cpu)
	}
	f.checkAtMost(t, "worker, peak memory", "%.1f MB", slices.Max(memory), 60)
	f.checkAtMost(t, "worker, maximum CPU", "%.2f s", median(cpu), 0.4)
}

// totalCPU measures the CPU time of a second run: the controller, the workers, and their children such as psql.
func totalCPU(t *testing.T, f resultTable, c *harness.Cluster) {
	var totals []time.Duration
	for range rounds {
		u, r := watchSecondRun(t, c)
		totals = append(totals, r.State.UserTime()+r.State.SystemTime()+u.total)
	}
	f.checkAtMost(t, "second run, CPU of pgrun and its psql for each host", "%.2f s",
		median(totals).Seconds()/float64(len(c.Hosts)), 0.55)
}

func watchSecondRun(t *testing.T, c *harness.Cluster) (usage, harness.Result) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	watched := make(chan usage, 1)
	go func() { watched <- watchWorkers(ctx) }()
	r := c.Site(t).WantUnchanged(t, len(c.Hosts))
	stop()
	u := <-watched
	if u.seen < len(c.Hosts) {
		t.Fatalf("%d workers were seen on %d hosts", u.seen, len(c.Hosts))
	}
	return u, r
}

// benchBinarySize measures the size of the binary, both plain and compressed as it is for the upload.
func benchBinarySize(t *testing.T, f resultTable) {
	file, err := os.Open(harness.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var packed byteCounter
	z := gzip.NewWriter(&packed)
	n, err := io.Copy(z, file)
	if err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	f.addRow("binary", fmt.Sprintf("%.1f MB", float64(n)/1e6), "")
	f.checkAtMost(t, "binary, compressed (gzip)", "%.1f MB", float64(packed)/1e6, 20)
}

type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) { *c += byteCounter(len(p)); return len(p), nil }

//go:build integration

package large_test

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// The sizes. The empty database gives the time that a playbook takes without data.
const (
	benchEmpty = "empty"
	benchSmall = "0.5GB"
	benchLarge = "5GB"
)

// The variants of a row.
const (
	benchBare    = "bare"    // pgBackRest alone, with a process for each core
	benchSerial  = "0.5.0"   // its restore_command, which has no prefetch
	benchDefault = "default" // pgrun
	benchTuned   = "tuned"   // pgrun, with pgbackrest.processes set to the cores
)

const (
	benchGrowth = 10 // from the small size to the large one
	// A longer run has more garbage collections, and touches more pages of the binary.
	benchMemoryNoiseMB = 8
)

type benchKey struct{ size, row, variant string }

type benchFigure struct {
	took     time.Duration
	memoryMB int // of the largest pgrun process
	note     string
	runs     []time.Duration // once recorded, took is their median
}

// TestLargeDatabases measures each operation that moves data, beside bare pgBackRest. Its subtests are
// SIZE/ROW/VARIANT, and any of them runs alone. A budget is checked if all its figures were measured.
func TestLargeDatabases(t *testing.T) {
	t.Parallel()
	b := startBenchLab(t)
	for _, size := range []struct {
		name   string
		tables int
	}{{benchEmpty, 0}, {benchSmall, 8}, {benchLarge, 8 * benchGrowth}} {
		t.Run(size.name, func(t *testing.T) {
			b.size = size.name
			b.loadTables(t, size.tables)
			t.Run("backup", b.repeat(b.measureFullBackup))
			t.Run("replica", b.repeat(b.measureReplica))
			t.Run("restore", b.repeat(b.measureRestore))
			if size.name == benchEmpty {
				return
			}
			t.Run("verify", b.measureRestoreTest)
			t.Run("incremental", b.measureIncremental)
			t.Run("scattered", b.measureScattered)
			t.Run("pgbench", b.measurePgbench)
			t.Run("catch-up", b.repeat(b.measureCatchUp))
		})
	}
}

// repeat measures a row several times, with its variants in turns. Only the last run checks the budgets.
func (b *benchLab) repeat(measure func(*testing.T)) func(*testing.T) {
	if b.size == benchSmall { // it has no budget
		return measure
	}
	return func(t *testing.T) {
		defer func() { b.runsLeft = 0 }()
		for b.runsLeft = harness.MinRuns - 1; b.runsLeft >= 0; b.runsLeft-- {
			measure(t)
		}
	}
}

// record runs a variant of the row t, prints its figure, and compares pgrun's with that of the small size.
func (b *benchLab) record(t *testing.T, variant string, measure func(*testing.T) benchFigure) {
	t.Helper()
	row := path.Base(t.Name())
	t.Run(variant, func(t *testing.T) {
		f, key := measure(t), benchKey{b.size, row, variant}
		f.runs = append([]time.Duration{f.took}, b.figures[key].runs...)
		f.took, f.memoryMB = harness.Median(f.runs), max(f.memoryMB, b.figures[key].memoryMB)
		b.figures[key] = f
		if b.runsLeft > 0 {
			return
		}
		line := fmt.Sprintf("%-5s %-11s %-7s %5.1f s", b.size, row, variant, f.took.Seconds())
		if f.memoryMB > 0 {
			line += fmt.Sprintf(", %d MB of memory", f.memoryMB)
		}
		t.Log("measured:", strings.TrimSuffix(line+"; "+f.note, "; "))
		small, hasSmall := b.figures[benchKey{benchSmall, row, variant}]
		if b.size != benchLarge || !hasSmall || variant == benchBare || variant == benchSerial {
			return
		}
		harness.LogIfSlow(t, row+" of ten times the data", f.took, benchGrowth*small.took)
		if f.memoryMB > small.memoryMB+benchMemoryNoiseMB && harness.IsBenchmarking() {
			t.Errorf("over budget: %s: pgrun's memory grew from %d to %d MB", row, small.memoryMB, f.memoryMB)
		}
	})
}

// findTime returns 0 for a variant of the row t that was not measured.
func (b *benchLab) findTime(t *testing.T, size, variant string) time.Duration {
	return b.figures[benchKey{size, path.Base(t.Name()), variant}].took
}

func (b *benchLab) checkBudget(t *testing.T, variant, rule string, budget time.Duration) {
	t.Helper()
	if took := b.findTime(t, b.size, variant); took > 0 && budget > 0 && b.runsLeft == 0 {
		row := path.Base(t.Name())
		t.Logf("measured: %-5s %-11s budget  %5.1f s for %s: %s", b.size, row, budget.Seconds(), variant, rule)
		harness.CheckBudget(t, b.size+" "+row, took, budget)
	}
}

func (b *benchLab) checkCopyBudget(t *testing.T, variant string) {
	t.Helper()
	bare, empty := b.findTime(t, b.size, benchBare), b.findTime(t, benchEmpty, variant)
	if b.size == benchLarge && bare > 0 && empty > 0 {
		b.checkBudget(t, variant, "1.25 times bare, plus the empty database's time", bare*5/4+empty)
	}
}

func benchTimeBare(work func()) benchFigure {
	began := time.Now()
	work()
	return benchFigure{took: time.Since(began)}
}

// benchTimePgrun also samples the memory of all pgrun processes of this machine, which includes those of the hosts.
func benchTimePgrun(work func()) (f benchFigure) {
	peak := make(chan int)
	go func() {
		for largest := 0; ; {
			select {
			case peak <- largest:
				return
			case <-time.After(250 * time.Millisecond):
				largest = max(largest, benchReadPeakMB())
			}
		}
	}()
	defer func() { f.memoryMB = <-peak }()
	return benchTimeBare(work)
}

func benchReadPeakMB() (largest int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		argv, _ := os.ReadFile(dir + "/cmdline") // empty if the process has exited
		program, _, _ := strings.Cut(string(argv), "\x00")
		if !strings.HasPrefix(path.Base(program), "pgrun") && !strings.HasPrefix(program, "/var/lib/pgrun/bin/") {
			continue
		}
		status, _ := os.ReadFile(dir + "/status")
		_, value, _ := strings.Cut(string(status), "VmHWM:")
		kB := 0
		_, _ = fmt.Sscan(value, &kB)
		largest = max(largest, kB>>10)
	}
	return largest
}

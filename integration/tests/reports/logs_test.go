//go:build integration

package reports

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// testLogs needs a healthy cluster with lb1 and backup1, and leaves it so.
func testLogs(t *testing.T, c *harness.Cluster) {
	t.Run("Merged", func(t *testing.T) { testMergedLogs(t, c) })
	t.Run("LargeFiles", func(t *testing.T) { testLargeLogFiles(t, c) })
	t.Run("LargeJournal", func(t *testing.T) { testLargeJournal(t, c) })
	t.Run("Follow", func(t *testing.T) { testFollowedLogs(t, c) })
}

func logsArgs(c *harness.Cluster, flags ...string) []string {
	return append([]string{"logs", "-i", c.Inventory()}, flags...)
}

func logOnServer(t *testing.T, h *lab.Host, expression string) {
	t.Helper()
	harness.SQL(t, h, "DO $$ BEGIN RAISE LOG '%', "+expression+"; END $$")
}

func testMergedLogs(t *testing.T, c *harness.Cluster) {
	since := time.Now().Format(time.RFC3339Nano)
	logOnServer(t, c.Host("db2"), `'first'`)
	logOnServer(t, c.Host("db1"), `E'second \x1b[2Jline\nbreak'`)
	logOnServer(t, c.Host("db3"), `'third' || repeat('x', 1000000)`)
	harness.SQL(t, c.Host("db2"), `DO $$ BEGIN RAISE LOG 'ALTER ROLE a PASSWORD %', quote_literal('hu' || 'sh'); END $$`)
	r := harness.Run(t, logsArgs(c, "--since", since)...).Want(t, 0).WantMentions(t, "[truncated]", "PASSWORD ********")
	first, second := strings.Index(r.Stdout, "LOG: first"), strings.Index(r.Stdout, "LOG: second line\n    break")
	if first < 0 || second < first || strings.Index(r.Stdout, "LOG: third") < second {
		t.Errorf("the three lines are not in order:\n%.3000s", r.Stdout)
	}
	for _, unwanted := range []string{"\x1b", "hush", "connection authorized", "no action."} {
		if strings.Contains(r.Stdout, unwanted) {
			t.Errorf("the output has %q", unwanted)
		}
	}

	var times []time.Time
	services := map[string]bool{}
	r = harness.Run(t, logsArgs(c, "--since=1d", "-v", "--output=json")...).Want(t, 0)
	lines := slices.Collect(strings.Lines(r.Stdout))
	if last := lines[len(lines)-1]; !strings.Contains(last, `"event":"recap"`) {
		t.Errorf("the last line is no recap: %s", last)
	}
	for _, line := range lines[:len(lines)-1] {
		var e struct {
			Time          time.Time
			Service, Text string
		}
		harness.Must(t, json.Unmarshal([]byte(line), &e))
		if times, services[e.Service] = append(times, e.Time), true; strings.HasPrefix(e.Text, `{"`) {
			t.Errorf("raw JSON: %s", e.Text)
		}
	}
	for _, service := range []string{"postgres", "patroni", "etcd", "haproxy", "pgbouncer", "pgbackrest", "system"} {
		if !services[service] {
			t.Errorf("no line of %s among %d", service, len(times))
		}
	}
	// A process takes the time before it writes, so a file is not strictly in order.
	for i := 1; i < len(times); i++ {
		if times[i-1].Sub(times[i]) > 5*time.Second {
			t.Fatalf("%s comes before %s", times[i-1], times[i])
		}
	}
}

// writeLargeLog writes 200 bytes for each 50 ms of a day in 2020.
const (
	largeLogLines = 1_728_000
	largeLog      = "/var/log/postgresql/postgresql-large.json"
	writeLargeLog = `awk -v lines=$1 'BEGIN { for (i = 0; i < lines; i++)
  printf "{\"timestamp\":\"2020-01-01 %02d:%02d:%02d.%03d UTC\",\"pid\":7,\"error_severity\":\"ERROR\"," \
    "\"message\":\"%0112d\"}\n", i / 72000, i / 1200 % 60, i / 20 % 60, i % 20 * 50, i }' >$0
touch --date=2020-01-02Z $0`
)

func testLargeLogFiles(t *testing.T, c *harness.Cluster) {
	db1, db2 := c.Host("db1"), c.Host("db2")
	for _, h := range []*lab.Host{db1, db2} {
		t.Cleanup(func() { h.Exec(context.Background(), "rm", "-f", largeLog, largeLog+".gz") })
		harness.Exec(t, h, "sh", "-ec", writeLargeLog, largeLog, strconv.Itoa(largeLogLines))
	}
	harness.Exec(t, db2, "gzip", "--fast", largeLog)
	checkStreaming(t, c, []*lab.Host{db1, db2}, 2*largeLogLines, "--since=2020-01-01Z", "--until=2020-01-01Z")

	r := harness.Run(t, logsArgs(c, "-l", "db1", "--since=2020-01-01 20:00Z", "--until=20:00Z")...).Want(t, 0)
	if lines := strings.Count(r.Stdout, "\n"); lines != 1200 {
		t.Errorf("a minute has %d lines", lines)
	}
	harness.LogIfSlow(t, "one minute of a large log", r.Took, 2*time.Second)
}

func testLargeJournal(t *testing.T, c *harness.Cluster) {
	const lines = 100_000
	since, h := time.Now().Format(time.RFC3339Nano), c.Host("backup1")
	harness.Exec(t, h, "systemd-run", "--wait", "--unit=pgrun-etcd-filler", "--property=LogRateLimitIntervalSec=1us",
		"--property=LogRateLimitBurst=1000000",
		"seq", `--format={"level":"info","msg":"filler %0200.0f"}`, strconv.Itoa(lines))
	harness.Exec(t, h, "journalctl", "--sync")
	checkStreaming(t, c, []*lab.Host{h}, lines, "--since", since, "-l", h.Name, "--service=etcd", "-v")
}

// checkStreaming reads numbered lines, of which each host has an equal share, and measures the memory of both ends.
func checkStreaming(t *testing.T, c *harness.Cluster, hosts []*lab.Host, lines int, flags ...string) {
	const maxKB = 100_000
	p := harness.Prepare(t.Context(), t, logsArgs(c, flags...)...)
	p.Cmd.Stdout = nil
	stdout, err := p.Cmd.StdoutPipe()
	harness.Must(t, err)
	p.Start(t)
	var peaks []int
	seen, last := 0, 0
	for scanner := bufio.NewScanner(stdout); scanner.Scan(); {
		number, err := strconv.Atoi(scanner.Text()[strings.LastIndexByte(scanner.Text(), ' ')+1:])
		if err != nil {
			continue
		}
		if number < last || number > last+1 {
			t.Fatalf("line %d follows line %d", number, last)
		}
		// The hosts still run, since they wait for this reader.
		if seen, last = seen+1, number; seen == lines-40_000*len(hosts) {
			for _, h := range hosts {
				peaks = append(peaks, readPeakKB(t, h))
			}
		}
	}
	r := p.Wait(t).Want(t, 0)
	usage, _ := r.State.SysUsage().(*syscall.Rusage)
	t.Logf("%d lines in %s; %d kB on the controller, %v kB on the hosts", seen, r.Took, usage.Maxrss, peaks)
	if seen != lines || slices.Max(append(peaks, int(usage.Maxrss))) > maxKB {
		t.Errorf("want %d lines within %d kB", lines, maxKB)
	}
}

const listHelpers = `grep -l '__tunne[l]' /proc/[0-9]*/cmdline 2>/dev/null | sed s/cmdline/status/`

func readPeakKB(t *testing.T, h *lab.Host) int {
	text := harness.Exec(t, h, "sh", "-c", listHelpers+` | xargs awk '/^VmHWM/ { print $2 }' | sort -n | tail -1`)
	peak, err := strconv.Atoi(text)
	harness.Must(t, err)
	return peak
}

func testFollowedLogs(t *testing.T, c *harness.Cluster) {
	db1, backup := c.Host("db1"), c.Host("backup1")
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	harness.Must(t, err)
	defer output.Close()
	p := harness.Prepare(t.Context(), t, logsArgs(c, "--follow", "--since", time.Now().Format(time.RFC3339Nano))...)
	p.Cmd.Stdout, p.Cmd.Stderr = output, output
	p.Start(t)
	var awaited []string
	await := func(text string) {
		t.Helper()
		awaited = append(awaited, text)
		harness.Eventually(t, 30*time.Second, func(context.Context) error {
			if got := string(harness.ReadFile(t, output.Name())); !strings.Contains(got, text) {
				return fmt.Errorf("no %q in:\n%s", text, harness.Tail(got, 3000))
			}
			return nil
		})
	}
	logOnServer(t, db1, `'before the rotation'`)
	await("LOG: before the rotation")
	harness.Exec(t, db1, "sh", "-c", `for file in /var/log/postgresql/*.json; do mv $file $file-$(date +%s); done`)
	logOnServer(t, db1, `'into the renamed file'`)
	harness.SQL(t, db1, "SELECT pg_rotate_logfile()")
	await("LOG: into the renamed file")

	harness.Must(t, backup.Cut(t.Context()))
	await("warning: backup1: cannot read its logs")
	harness.Exec(t, backup, "systemd-run", "--wait", "--unit=pgrun-etcd-echo", "printf", `while cut %s\n`, "off")
	logOnServer(t, db1, `'into the new file'`)
	await("LOG: into the new file")
	harness.Run(t, logsArgs(c, "--since=1m")...).Want(t, 3).WantMentions(t, "lines of backup1 are missing", "the new file")
	harness.Must(t, backup.Heal(t.Context()))
	await("while cut off")

	harness.Must(t, p.Cmd.Process.Signal(os.Interrupt))
	p.Wait(t).Want(t, 130)
	for _, text := range awaited {
		if count := strings.Count(string(harness.ReadFile(t, output.Name())), text); count != 1 {
			t.Errorf("%q is shown %d times", text, count)
		}
	}
	harness.Eventually(t, 10*time.Second, func(context.Context) error {
		if left := harness.Exec(t, db1, "sh", "-c", listHelpers); left != "" {
			return fmt.Errorf("after ^C these still run: %s", left)
		}
		return nil
	})
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", c.Inventory()); r.Code != 0 {
			return fmt.Errorf("%s", r.Stdout)
		}
		return nil
	})
}

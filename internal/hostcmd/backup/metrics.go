package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// samples maps a label set in braces, optionally preceded by the metric name, to a value.
type samples map[string]int64

// gauges builds a file in Prometheus's text format.
type gauges struct{ strings.Builder }

func (g *gauges) add(name, help string, values samples) {
	fmt.Fprintf(g, "# HELP %s %s\n# TYPE %[1]s gauge\n", name, help)
	for _, labels := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(g, "%s%s %d\n", name, labels, values[labels])
	}
}

// readSamples returns the samples in a file, if it can be read.
func readSamples(file string) samples {
	all := samples{}
	for line := range strings.Lines(osfile.Text(file)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if number, err := strconv.ParseInt(value, 10, 64); err == nil {
			all[series] = number
		}
	}
	return all
}

func (h host) formatLabels(more ...string) string {
	return "{" + strings.Join(append([]string{`cluster="` + h.Stanza + `"`}, more...), ",") + "}"
}

func (h host) newSample(value int64) samples { return samples{h.formatLabels(): value} }

// Metrics returns the command `tell-metrics SETTINGS backup|trial`, which writes Prometheus metrics. It runs as root
// after each backup ("backup") and each restore test ("trial").
func Metrics() helper.Command { return withSettings("tell-metrics", host.writeMetrics) }

func (h host) writeMetrics(ctx context.Context, args []string) (int, error) {
	if !osfile.Exists(h.Metrics) {
		return 0, nil // the host is not monitored
	}
	file, collect := h.Metrics+"/pgrun_backup.prom", h.backupMetrics
	if slices.Contains(args, "trial") {
		file, collect = h.Metrics+"/pgrun_backup_trial.prom", h.restoreTestMetrics
	}
	failed := int64(1)
	switch os.Getenv("SERVICE_RESULT") {
	case "exec-condition":
		return 0, osfile.Remove(file)
	case "success", "":
		failed = 0
	}
	var g gauges
	if err := collect(ctx, &g, failed); err != nil {
		return 1, err
	}
	return 0, atomicfile.Publish(file, g.String())
}

func (h host) restoreTestMetrics(ctx context.Context, g *gauges, failed int64) error {
	const verdict = "pgrun_backup_verify_failed"
	if file, _ := os.Lstat(UnfinishedFile(h.Trial.Report)); file != nil && file.Size() == 0 { // somebody ended it
		failed = readSamples(h.Metrics + "/pgrun_backup_trial.prom")[verdict+h.formatLabels()]
	}
	g.add(verdict, "Whether the last trial of a backup failed.", h.newSample(failed))
	if !isFile(h.Trial.Report) {
		return nil
	}
	// Do not read it as root: the backup user could make the report a symlink to any file.
	text, _ := h.captureOutput(ctx, h.asUser("head", "-c", "65536", h.Trial.Report)...)
	var last Report
	if err := json.Unmarshal([]byte(text), &last); err != nil {
		return fmt.Errorf("%s: %w", h.Trial.Report, err)
	}
	const name = "pgrun_backup_verified_"
	g.add(name+"timestamp_seconds", "When a backup was last restored and checked.", h.newSample(last.Ended))
	g.add(name+"restore_seconds", "How long that restore took.", h.newSample(last.Seconds))
	if last.Age != nil {
		g.add(name+"age_seconds", "How old the newest data was then that could be restored.", h.newSample(*last.Age))
	}
	return nil
}

func (h host) backupMetrics(ctx context.Context, g *gauges, failed int64) error {
	const name = "pgrun_backup_"
	g.add(name+"last_failed", "Whether the last backup failed.", h.newSample(failed))
	has, err := h.readInfo(ctx, h.asUser(h.infoCommand("--io-timeout=3")...))
	if err != nil {
		return err
	}
	last, found := has.Last(0)
	if !found {
		return nil
	}
	ended := samples{h.formatLabels(`type="any"`): last.Timestamp.Stop}
	for _, b := range has.Backups {
		ended[h.formatLabels("type="+strconv.Quote(b.Type))] = b.Timestamp.Stop
	}
	g.add(name+"last_success_timestamp_seconds", "When the newest backup of a kind ended.", ended)
	g.add(name+"size_bytes", "Size of the database in the newest backup.", h.newSample(last.Info.Size))
	g.add(name+"oldest_timestamp_seconds", "Since when the cluster can be restored.",
		h.newSample(has.Backups[0].Timestamp.Stop))
	if h.Trial.Scheduled {
		// Backups expire, so the age of the oldest one does not show how long there has been no restore test.
		const first = name + "first_seen_timestamp_seconds"
		seen := cmp.Or(readSamples(h.Metrics + "/pgrun_backup.prom")[first+h.formatLabels()], time.Now().Unix())
		g.add(first, "When the host first told of a backup.", h.newSample(seen))
	}
	return nil
}

// isFile reports whether a path is a regular file. Reading a named pipe would block the command, which runs as root.
func isFile(path string) bool {
	stat, err := os.Stat(path)
	return err == nil && stat.Mode().IsRegular()
}

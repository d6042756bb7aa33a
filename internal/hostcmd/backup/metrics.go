package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// samples are values by their labels in braces, or by name and labels.
type samples map[string]int64

// gauges is a file for Prometheus.
type gauges struct{ strings.Builder }

func (g *gauges) add(name, help string, values samples) {
	fmt.Fprintf(g, "# HELP %s %s\n# TYPE %[1]s gauge\n", name, help)
	for _, labels := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(g, "%s%s %d\n", name, labels, values[labels])
	}
}

// former returns the samples that a file has, if it can be read.
func former(file string) samples {
	text, _ := os.ReadFile(file)
	all := samples{}
	for line := range strings.Lines(string(text)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if number, err := strconv.ParseInt(value, 10, 64); err == nil {
			all[series] = number
		}
	}
	return all
}

// withdraw removes the metrics of a former leader: another host takes the backups now.
func withdraw(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (h host) labels(more ...string) string {
	return "{" + strings.Join(append([]string{`cluster="` + h.Stanza + `"`}, more...), ",") + "}"
}

func (h host) sample(value int64) samples { return samples{h.labels(): value} }

// Metrics is `tell-metrics SETTINGS backup|trial`, which root runs after each backup and each trial.
func Metrics() helper.Command { return configured("tell-metrics", host.metrics) }

func (h host) metrics(ctx context.Context, args []string) (int, error) {
	if !exists(h.Metrics) {
		return 0, nil // the host is not monitored
	}
	file, tell := h.Metrics+"/pgrun_backup.prom", h.backupMetrics
	if slices.Contains(args, "trial") {
		file, tell = h.Metrics+"/pgrun_backup_trial.prom", h.trialMetrics
	}
	failed := int64(1)
	switch os.Getenv("SERVICE_RESULT") {
	case "exec-condition":
		return 0, withdraw(file)
	case "success", "":
		failed = 0
	}
	var g gauges
	if err := tell(ctx, &g, failed); err != nil {
		return 1, err
	}
	return 0, save(file, g.String())
}

func (h host) trialMetrics(ctx context.Context, g *gauges, failed int64) error {
	g.add("pgrun_backup_verify_failed", "Whether the last trial of a backup failed.", h.sample(failed))
	if !isFile(h.Trial.Report) {
		return nil
	}
	// Not as root: that user could make the report a link to any file.
	text, _ := h.output(ctx, h.asUser("head", "-c", "65536", h.Trial.Report)...)
	var last Report
	if err := json.Unmarshal([]byte(text), &last); err != nil {
		return fmt.Errorf("%s: %w", h.Trial.Report, err)
	}
	const name = "pgrun_backup_verified_"
	g.add(name+"timestamp_seconds", "When a backup was last restored and checked.", h.sample(last.Ended))
	g.add(name+"restore_seconds", "How long that restore took.", h.sample(last.Seconds))
	if last.Age != nil {
		g.add(name+"age_seconds", "How old the newest data was then that could be restored.", h.sample(*last.Age))
	}
	return nil
}

func (h host) backupMetrics(ctx context.Context, g *gauges, failed int64) error {
	const name = "pgrun_backup_"
	g.add(name+"last_failed", "Whether the last backup failed.", h.sample(failed))
	has, err := h.info(ctx, h.asUser(h.infoCommand("--io-timeout=3")...))
	if err != nil {
		return err
	}
	last, there := has.Last(0)
	if !there {
		return nil
	}
	ended := samples{h.labels(`type="any"`): last.Timestamp.Stop}
	for _, b := range has.Backups {
		ended[h.labels("type="+strconv.Quote(b.Type))] = b.Timestamp.Stop
	}
	g.add(name+"last_success_timestamp_seconds", "When the newest backup of a kind ended.", ended)
	g.add(name+"size_bytes", "Size of the database in the newest backup.", h.sample(last.Info.Size))
	g.add(name+"oldest_timestamp_seconds", "Since when the cluster can be restored.",
		h.sample(has.Backups[0].Timestamp.Stop))
	if h.Trial.Scheduled {
		// Backups expire, so the age of the oldest does not say for how long none was tried.
		const first = name + "first_seen_timestamp_seconds"
		seen := cmp.Or(former(h.Metrics + "/pgrun_backup.prom")[first+h.labels()], time.Now().Unix())
		g.add(first, "When the host first told of a backup.", h.sample(seen))
	}
	return nil
}

// isFile is false for a pipe, at which root would wait.
func isFile(path string) bool {
	stat, err := os.Stat(path)
	return err == nil && stat.Mode().IsRegular()
}

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/atomicfile"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

// catchUpPause is the minimum time between two backups triggered by missing WAL. If WAL keeps going missing, hourly
// backups would only slow down archiving.
const catchUpPause = 6 * time.Hour

// Missing returns the command `tell-missing SETTINGS`, which runs as root. It writes metrics that count the WAL
// segments missing from each repository. A restore cannot get past a gap, so the command starts a backup if none was
// taken after the gap.
func Missing() helper.Command { return withSettings("tell-missing", host.reportMissing) }

func (h host) reportMissing(ctx context.Context, _ []string) (int, error) {
	const name = "pgrun_backup_wal_"
	file, began := h.Missing+"/pgrun_missing.prom", time.Now()
	asking, cancel := context.WithTimeout(ctx, gauge.Standstill)
	defer cancel()
	if h.Socket != "" && !h.isLeader(asking, h.asUser()...) {
		return 0, removeMetrics(file)
	}
	labels := func(number int) string { return h.formatLabels(`repository="` + h.Repositories[number] + `"`) }
	all, since, checked, before := samples{}, samples{}, samples{}, readSamples(file)
	for number := range h.Repositories { // if no check ever succeeds, the age counts from the first attempt
		checked[labels(number)] = cmp.Or(before[name+"looked_timestamp_seconds"+labels(number)], began.Unix())
	}
	publish := func() error {
		var g gauges
		g.add(name+"missing_segments", "Segments that a repository lacks since its oldest backup.", all)
		g.add(name+"missing_since_last_segments", "Segments that a repository lacks since its last backup.", since)
		g.add(name+"looked_timestamp_seconds", "When a look for missing segments last succeeded.", checked)
		return atomicfile.Publish(file, g.String())
	}
	if !fileExists(file) { // this check may be killed before it finishes
		if err := publish(); err != nil {
			return 1, err
		}
	}
	var failed error
	for _, number := range slices.Sorted(maps.Keys(h.Repositories)) {
		var lacks *repo.Missing
		err := phase{what: "listing of the archive", read: readCPUPulse}.watch(ctx, func(ctx context.Context) (err error) {
			lacks, err = h.findMissingWAL(ctx, number, began)
			return err
		})
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", h.Repositories[number], err))
			continue
		}
		checked[labels(number)] = time.Now().Unix()
		if lacks != nil {
			all[labels(number)], since[labels(number)] = lacks.SinceOldest, lacks.SinceLast
		}
	}
	if err := publish(); err != nil {
		return 1, errors.Join(failed, err)
	}
	return 0, errors.Join(failed, h.catchUp(ctx, since))
}

// findMissingWAL looks for gaps by listing the whole WAL archive. That takes one request per directory of 256 segments,
// or about 400 S3 requests for 100,000 segments.
func (h host) findMissingWAL(ctx context.Context, number int, began time.Time) (*repo.Missing, error) {
	at, archive := "--repo="+strconv.Itoa(number), "archive/"+h.Stanza
	// List the archive before the backups. Any WAL that expires in between is then older than the oldest backup.
	list, err := h.captureOutput(ctx, h.asUser("pgbackrest", "repo-ls", at, "--recurse", "--output=json", archive)...)
	if err != nil {
		return nil, err
	}
	has, err := h.readInfo(ctx, h.asUser(h.infoCommand(at)...))
	if err != nil {
		return nil, err
	}
	if state := has.Of(number); state.Err() != nil {
		return nil, errors.New(state.Status.Message)
	}
	return has.Missing(list, began, func(file string) (string, error) {
		return h.captureOutput(ctx, h.asUser("pgbackrest", "repo-get", at, archive+"/"+file)...)
	})
}

// catchUp starts a backup if the WAL archive has a gap after the latest backup.
func (h host) catchUp(ctx context.Context, since samples) error {
	if h.CatchUp == "" || !slices.ContainsFunc(slices.Collect(maps.Values(since)), func(n int64) bool { return n > 0 }) {
		return nil
	}
	asked := h.Missing + "/pgrun_missing.backup"
	if stat, _ := os.Stat(asked); stat != nil && time.Since(stat.ModTime()) <= catchUpPause {
		return nil
	}
	if err := os.WriteFile(asked, nil, 0o644); err != nil {
		return err
	}
	// systemctl prints its own error, and the check itself succeeded
	_ = h.newCommand(ctx, "systemctl", "start", "--no-block", h.CatchUp).Run()
	return nil
}

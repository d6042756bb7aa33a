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

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

// catchUpPause is between two backups for missing WAL. If some is missing all the time, backups every
// hour would only slow the archive down.
const catchUpPause = 6 * time.Hour

// Missing is `tell-missing SETTINGS`, which root runs. It writes how many segments of WAL each repository
// lacks. A restore cannot pass the first of them, so it has a backup taken if there is none since then.
func Missing() helper.Command { return configured("tell-missing", host.missing) }

func (h host) missing(ctx context.Context, _ []string) (int, error) {
	const name = "pgrun_backup_wal_"
	file, began := h.Missing+"/pgrun_missing.prom", time.Now()
	if h.Socket != "" && !h.leads(ctx, h.asUser()...) {
		return 0, withdraw(file)
	}
	labels := func(number int) string { return h.labels(`repository="` + h.Repositories[number] + `"`) }
	all, since, looked, before := samples{}, samples{}, samples{}, former(file)
	for number := range h.Repositories { // a look that never succeeds counts from the first one on
		looked[labels(number)] = cmp.Or(before[name+"looked_timestamp_seconds"+labels(number)], began.Unix())
	}
	publish := func() error {
		var g gauges
		g.add(name+"missing_segments", "Segments that a repository lacks since its oldest backup.", all)
		g.add(name+"missing_since_last_segments", "Segments that a repository lacks since its last backup.", since)
		g.add(name+"looked_timestamp_seconds", "When a look for missing segments last succeeded.", looked)
		return save(file, g.String())
	}
	if !exists(file) { // this look may be ended from outside
		if err := publish(); err != nil {
			return 1, err
		}
	}
	var failed error
	for _, number := range slices.Sorted(maps.Keys(h.Repositories)) {
		lacks, err := h.lacks(ctx, number, began)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", h.Repositories[number], err))
			continue
		}
		looked[labels(number)] = time.Now().Unix()
		if lacks != nil {
			all[labels(number)], since[labels(number)] = lacks.SinceOldest, lacks.SinceLast
		}
	}
	if err := publish(); err != nil {
		return 1, errors.Join(failed, err)
	}
	return 0, errors.Join(failed, h.catchUp(ctx, since))
}

// lacks lists the whole archive, which has a folder for 256 segments: 100,000 segments are 400 requests to S3.
func (h host) lacks(ctx context.Context, number int, began time.Time) (*repo.Missing, error) {
	at, archive := "--repo="+strconv.Itoa(number), "archive/"+h.Stanza
	// The list comes first: what expires meanwhile is then older than the oldest backup.
	list, err := h.output(ctx, h.asUser("pgbackrest", "repo-ls", at, "--recurse", "--output=json", archive)...)
	if err != nil {
		return nil, err
	}
	has, err := h.info(ctx, h.asUser(h.infoCommand(at)...))
	if err != nil {
		return nil, err
	}
	if state := has.Of(number); state.Err() != nil {
		return nil, errors.New(state.Status.Message)
	}
	return has.Missing(list, began, func(file string) (string, error) {
		return h.output(ctx, h.asUser("pgbackrest", "repo-get", at, archive+"/"+file)...)
	})
}

// catchUp starts a backup if WAL is missing since the last one.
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
	_ = h.command(ctx, "systemctl", "start", "--no-block", h.CatchUp).Run() // it says why, and the look is good
	return nil
}

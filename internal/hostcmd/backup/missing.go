package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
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
		defer h.refreshIndexes(ctx)
		return 0, osfile.Remove(file)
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
	if !osfile.Exists(file) { // this check may be killed before it finishes
		if err := publish(); err != nil {
			return 1, err
		}
	}
	var failed error
	for _, number := range slices.Sorted(maps.Keys(h.Repositories)) {
		lacks, err := h.findMissingWAL(ctx, number)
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

// refreshIndexes scans on a replica, so that the status need not list the archive after a change of leader. Gaps and
// failures are for the leader to report.
func (h host) refreshIndexes(ctx context.Context) {
	h.Err = io.Discard
	for number := range h.Repositories {
		_, _ = h.findMissingWAL(ctx, number)
	}
}

func (h host) findMissingWAL(ctx context.Context, number int) (lacks *walindex.Missing, _ error) {
	err := phase{what: "listing of the archive", read: readCPUPulse}.watch(ctx, func(ctx context.Context) error {
		has, err := h.readRepository(ctx, number)
		if len(has.Archive) == 0 {
			return err
		}
		lacks, err = h.newScan(ctx, number, has).CountMissing(ctx)
		return err
	})
	return lacks, err
}

func (h host) readRepository(ctx context.Context, number int) (repo.Stanza, error) {
	has, err := h.readInfo(ctx, h.asUser(h.infoCommand("--repo="+strconv.Itoa(number))...))
	if state := has.Of(number); state.Err() != nil {
		return repo.Stanza{}, errors.New(state.Status.Message)
	}
	return has, err
}

// newScan returns the scan of the cluster that a repository currently archives.
func (h host) newScan(ctx context.Context, number int, has repo.Stanza) walindex.Scan {
	current := has.Archive[len(has.Archive)-1]
	archive := "archive/" + h.Stanza + "/" + current.ID
	run := func(ctx context.Context, args ...string) (string, error) {
		// runuser would log a session for each directory.
		argv := []string{"setpriv", "--reuid=" + h.User, "--regid=" + h.User, "--init-groups", "pgbackrest", args[0],
			"--stanza=" + h.Stanza, "--repo=" + strconv.Itoa(number)}
		return h.captureOutput(ctx, append(argv, args[1:]...)...)
	}
	scan := h.resumeScan(number, archive, has.Current(number))
	scan.ReadFile = func(name string) (string, error) { return run(ctx, "repo-get", archive+"/"+name) }
	scan.ReadDir = func(ctx context.Context, dir string) (walindex.Files, error) {
		text, err := run(ctx, "repo-ls", "--output=json", filepath.Join(archive, dir))
		if err != nil {
			return nil, fmt.Errorf("cannot list %s/%s: %w", archive, dir, err)
		}
		return walindex.ParseFiles(text)
	}
	scan.ReadBackups = func() (list []walindex.Backup, _ error) {
		now, err := h.readRepository(ctx, number)
		for _, b := range slices.DeleteFunc(now.Backups, func(b repo.Backup) bool { return b.Database != current.Database }) {
			list = append(list, walindex.Backup{Start: b.Archive.Start, Stop: b.Archive.Stop, LSN: b.LSN.Start, End: b.End()})
		}
		return list, err
	}
	return scan
}

// resumeScan returns a scan with the last one's index. If that cannot be read or saved, scans only take longer.
func (h host) resumeScan(number int, archive, system string) walindex.Scan {
	configDir := filepath.Dir(h.Trial.Config) // the settings of every release have it
	store := walindex.NewStore(configDir, osfile.Text(configDir+"/pgbackrest.conf"), number, archive, system)
	content, _ := os.ReadFile(store.File)
	scan := walindex.Scan{Began: time.Now(), Index: store.Decode(content), Save: func(x *walindex.Index) {
		encoded := store.Encode(x)
		if len(encoded) == 0 && !osfile.Exists(store.File) {
			return
		}
		if err := atomicfile.Publish(store.File, string(encoded)); err != nil {
			fmt.Fprintf(h.Err, "WARN: cannot save %s, so the archive will be listed again: %v\n", store.File, err)
		}
	}}
	if store.Local != "" {
		scan.Modified = func(dir string) int64 {
			if file, _ := os.Lstat(store.Local + "/" + dir); file != nil {
				return file.ModTime().UnixNano()
			}
			return 0
		}
	}
	return scan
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

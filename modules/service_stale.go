package modules

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
)

// Stale returns the files whose current version the running unit has not read. A file in m.Restart is stale if it
// changed since the unit started. A file in m.Reload is stale if it changed or was rewritten since the last reload. If
// pgrun recorded no digests for this invocation, any file newer than the start is stale.
func (m Service) Stale(ctx context.Context, r Reader) (reload, restart []string, err error) {
	unit, err := r.Unit(ctx, m.Name)
	if err != nil {
		return nil, nil, err
	}
	return m.staleSince(ctx, r, unit)
}

func (m Service) staleSince(ctx context.Context, r Reader, unit *Unit) (reload, restart []string, err error) {
	if !unit.Running() || unit.InvocationID == "" {
		return nil, nil, nil
	}
	known, err := m.readRecord(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	if known.Invocation != unit.InvocationID {
		known = unitRecord{}
	}
	if reload, err = findStaleFiles(ctx, r, m.Reload, known.Reload, known.Changed, unit.Started, changeTime); err != nil {
		return nil, nil, err
	}
	restart, err = findStaleFiles(ctx, r, m.Restart, known.Restart, nil, unit.Started, modTime)
	return reload, restart, err
}

// fileTimeFunc selects one of a file's timestamps.
type fileTimeFunc func(*Stat) time.Time

// changeTime returns a file's ctime, which decides whether a service needs a reload. Unlike the mtime, the ctime
// reveals a file restored from a backup. It can also give false positives, which are acceptable for reloads but not for
// restarts.
func changeTime(s *Stat) time.Time { return s.Changed }

func modTime(s *Stat) time.Time { return s.ModTime }

// dpkgInfoDir holds files whose mtime is the package's build time, not its installation time.
const dpkgInfoDir = "/var/lib/dpkg/info/"

// findStaleFiles returns the paths that have changed since the unit read them.
func findStaleFiles(ctx context.Context, r Reader, paths []string, known map[string]string, times map[string]int64,
	started time.Time, of fileTimeFunc) ([]string, error) {
	var list []string
	for _, name := range paths {
		changed, err := wasRewritten(ctx, r, name, times)
		if err != nil {
			return nil, err
		}
		if changed {
			list = append(list, name)
			continue
		}
		if old, ok := known[name]; ok {
			now, err := digestPath(ctx, r, name)
			if err != nil {
				return nil, err
			}
			changed = now != old
		} else {
			when := of
			if strings.HasPrefix(name, dpkgInfoDir) {
				when = changeTime
			}
			last, err := latestTime(ctx, r, name, when)
			if err != nil {
				return nil, err
			}
			changed = last.After(started)
		}
		if changed {
			list = append(list, name)
		}
	}
	return list, nil
}

// wasRewritten reports whether a file's ctime has changed since the unit read it. It returns false if no time was
// recorded.
func wasRewritten(ctx context.Context, r Reader, name string, times map[string]int64) (bool, error) {
	then, ok := times[name]
	if !ok {
		return false, nil
	}
	now, err := latestTime(ctx, r, name, changeTime)
	return err == nil && now.UnixNano() != then, err
}

// digestPath returns the digest of a file or of the files in a directory, or "" if the path does not exist.
func digestPath(ctx context.Context, r Reader, name string) (string, error) {
	text, err := r.ReadFile(ctx, name, MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err == nil {
		return fmt.Sprintf("%x", sha256.Sum256(text)), nil
	}
	names, dirErr := r.ReadDir(ctx, name)
	if dirErr != nil {
		return "", err
	}
	sum := sha256.New()
	for _, below := range names {
		stat, err := r.Lstat(ctx, path.Join(name, below))
		if err != nil || !stat.Mode.IsRegular() {
			continue
		}
		text, err := r.ReadFile(ctx, path.Join(name, below), MaxFile)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%s %d\n", below, len(text))
		sum.Write(text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// latestTime returns the latest timestamp of a file, or of a directory and the files in it. It returns the zero time if
// the path does not exist.
func latestTime(ctx context.Context, r Reader, name string, of fileTimeFunc) (time.Time, error) {
	stat, err := r.Lstat(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	last := of(stat)
	if !stat.Mode.IsDir() {
		return last, nil
	}
	names, err := r.ReadDir(ctx, name)
	if err != nil {
		return last, err
	}
	for _, below := range names {
		stat, err := r.Lstat(ctx, path.Join(name, below))
		if err == nil && of(stat).After(last) {
			last = of(stat)
		}
	}
	return last, nil
}

// unitRecord is the state of the files that a unit has read. It is stored in /run/pgrun/units, so a reboot removes it.
type unitRecord struct {
	Invocation string            `json:"invocation"`
	Reload     map[string]string `json:"reload,omitempty"`  // path to digest, at the last start or reload
	Restart    map[string]string `json:"restart,omitempty"` // path to digest, at the last start
	// Changed holds the ctimes of the Reload files when the unit read them, in nanoseconds. Digests are not enough: if
	// someone edits a file and reloads the unit, and pgrun then restores the file, the digest matches although the unit
	// still runs with the edit.
	Changed map[string]int64 `json:"changed,omitempty"`
}

func (m Service) recordPath() string { return "/run/pgrun/units/" + linux.UnitName(m.Name) + ".json" }

// readRecord returns the record of the files that the unit has read. If the record is missing or damaged, readRecord
// returns an empty one, and staleness is then judged by file timestamps.
func (m Service) readRecord(ctx context.Context, r Reader) (unitRecord, error) {
	var known unitRecord
	text, err := ReadOptional(ctx, r, m.recordPath(), 0)
	if err != nil {
		return known, err
	}
	if json.Unmarshal(text, &known) != nil {
		return unitRecord{}, nil
	}
	return known, nil
}

// snapshotFiles returns the current state of the service's files.
func (m Service) snapshotFiles(ctx context.Context, r Reader) (unitRecord, error) {
	now := unitRecord{Reload: map[string]string{}, Restart: map[string]string{}, Changed: map[string]int64{}}
	for _, name := range m.Reload {
		// Read the ctime before the digest, so that a write between the two makes the file stale.
		changed, err := latestTime(ctx, r, name, changeTime)
		if err != nil {
			return now, err
		}
		if now.Reload[name], err = digestPath(ctx, r, name); err != nil {
			return now, err
		}
		now.Changed[name] = changed.UnixNano()
	}
	for _, name := range m.Restart {
		var err error
		if now.Restart[name], err = digestPath(ctx, r, name); err != nil {
			return now, err
		}
	}
	return now, nil
}

// recordReload records which versions of its files the unit has just reloaded. Files that require a restart keep their
// old digests, so the restart stays pending.
func (m Service) recordReload(ctx context.Context, h Host, now unitRecord) error {
	unit, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	known, err := m.readRecord(ctx, h)
	if err != nil {
		return err
	}
	if now.Restart = known.Restart; known.Invocation != unit.InvocationID {
		now.Restart = nil
	}
	return m.writeRecord(ctx, h, now)
}

// MarkLoaded records that the running unit has read these files as they are now. It is for files that were changed and
// restored without a reload in between.
func (m Service) MarkLoaded(ctx context.Context, h Host, paths []string) error {
	unit, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	known, err := m.readRecord(ctx, h)
	if err != nil {
		return err
	}
	if known.Invocation != unit.InvocationID {
		known = unitRecord{}
	}
	now, err := m.snapshotFiles(ctx, h)
	if err != nil {
		return err
	}
	return m.writeRecord(ctx, h, unitRecord{
		Reload: copyEntries(known.Reload, now.Reload, paths), Restart: copyEntries(known.Restart, now.Restart, paths),
		Changed: copyEntries(known.Changed, now.Changed, paths),
	})
}

func copyEntries[V string | int64](to, from map[string]V, paths []string) map[string]V {
	if to == nil {
		to = map[string]V{}
	}
	for name, value := range from {
		if slices.Contains(paths, name) {
			to[name] = value
		}
	}
	return to
}

func (m Service) writeRecord(ctx context.Context, h Host, now unitRecord) error {
	unit, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	now.Invocation = unit.InvocationID
	text, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return writeRoot(ctx, h, m.recordPath(), append(text, '\n'), 0o600)
}

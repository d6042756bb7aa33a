package modules

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"
)

// Stale returns the files that the running unit has not read in their present state:
// Restart files that changed since its start, and Reload files that changed or were
// rewritten since its last reload. Without a record of this invocation, files that
// are younger than the start count.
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
		known = record{}
	}
	if reload, err = stale(ctx, r, m.Reload, known.Reload, known.Changed, unit.Started, inode); err != nil {
		return nil, nil, err
	}
	restart, err = stale(ctx, r, m.Restart, known.Restart, nil, unit.Started, content)
	return reload, restart, err
}

// moment is one of the times of a file.
type moment func(*Stat) time.Time

// inode returns when anything about a file changed, also when somebody restored it
// with its time. An unneeded reload does no harm. A restart would, so content counts
// there.
func inode(s *Stat) time.Time { return s.Changed }

func content(s *Stat) time.Time { return s.ModTime }

// installed are the files in which dpkg keeps the time when a package was built, not when it
// was installed.
const installed = "/var/lib/dpkg/info/"

// stale compares the digests of the files and, where they are known, their times.
func stale(ctx context.Context, r Reader, paths []string, known map[string]string, times map[string]int64, started time.Time, of moment) ([]string, error) {
	var list []string
	for _, name := range paths {
		changed, err := rewritten(ctx, r, name, times)
		if err != nil {
			return nil, err
		}
		if changed {
			list = append(list, name)
			continue
		}
		if old, ok := known[name]; ok {
			now, err := digest(ctx, r, name)
			if err != nil {
				return nil, err
			}
			changed = now != old
		} else {
			when := of
			if strings.HasPrefix(name, installed) {
				when = inode
			}
			last, err := newest(ctx, r, name, when)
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

// rewritten reports whether a file has changed since the unit read it. It is false
// when the earlier time is not known.
func rewritten(ctx context.Context, r Reader, name string, times map[string]int64) (bool, error) {
	then, ok := times[name]
	if !ok {
		return false, nil
	}
	now, err := newest(ctx, r, name, inode)
	return err == nil && now.UnixNano() != then, err
}

// digest returns the digest of a file, or of the files in a folder; "" when it is
// absent.
func digest(ctx context.Context, r Reader, name string) (string, error) {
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

// newest returns the latest such time of a file, or of a folder and the files in it.
// It is zero if there is none.
func newest(ctx context.Context, r Reader, name string, of moment) (time.Time, error) {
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

// record has the state of the files that a unit has read. It is in /run/pgrun/units,
// so it is gone after a reboot.
type record struct {
	Invocation string            `json:"invocation"`
	Reload     map[string]string `json:"reload,omitempty"`  // path to digest, at the last start or reload
	Restart    map[string]string `json:"restart,omitempty"` // path to digest, at the last start
	// Changed has the times at which the inodes of the Reload files had changed when
	// the unit read them, in nanoseconds. The digest is not enough: somebody may have
	// changed a file and reloaded the unit, and a repair restores the old digest.
	Changed map[string]int64 `json:"changed,omitempty"`
}

func (m Service) recordPath() string { return "/run/pgrun/units/" + UnitName(m.Name) + ".json" }

// readRecord returns an empty record when there is none or it is damaged. The times
// of the files decide then.
func (m Service) readRecord(ctx context.Context, r Reader) (record, error) {
	var known record
	text, err := readOptional(ctx, r, m.recordPath(), 0)
	if err != nil {
		return known, err
	}
	if json.Unmarshal(text, &known) != nil {
		return record{}, nil
	}
	return known, nil
}

// files returns the present state of the service's files.
func (m Service) files(ctx context.Context, r Reader) (record, error) {
	now := record{Reload: map[string]string{}, Restart: map[string]string{}, Changed: map[string]int64{}}
	for _, name := range m.Reload {
		// The time is read first, so that a write in between counts as unread.
		changed, err := newest(ctx, r, name, inode)
		if err != nil {
			return now, err
		}
		if now.Reload[name], err = digest(ctx, r, name); err != nil {
			return now, err
		}
		now.Changed[name] = changed.UnixNano()
	}
	for _, name := range m.Restart {
		var err error
		if now.Restart[name], err = digest(ctx, r, name); err != nil {
			return now, err
		}
	}
	return now, nil
}

// recordReload keeps the digests of the Restart files: a reload does not replace a
// restart.
func (m Service) recordReload(ctx context.Context, h Host, now record) error {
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

func (m Service) writeRecord(ctx context.Context, h Host, now record) error {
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

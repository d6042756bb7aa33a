// Package deletion is the one way in which roles delete data: data directories, WAL, tablespaces, backups and copies.
package deletion

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/modules"
)

// Job describes how directory trees are deleted. It never enters another file system below a path.
type Job struct {
	// User runs rm, and is required. It is the owner of the data, who could otherwise replace a parent directory with a
	// link and have root delete something else.
	User string
	// RootFinishes has root remove what User cannot: a directory whose parent belongs to root, or files of another owner.
	RootFinishes bool
	// SparesMounts fails on a path that is itself a mount point, without emptying it.
	SparesMounts bool
	// Exec runs rm and watches its progress. If it is nil, the progress is the space that the disk gains.
	Exec func(context.Context, modules.Host, modules.Command) (*modules.Result, error)
}

// Delete deletes the paths in their order, for as long as it makes progress. A missing path is no error. The step that
// calls it needs gauge.Deadline.
func (j Job) Delete(ctx context.Context, h modules.Host, paths ...string) error {
	if j.User == "" {
		return errors.New("a deletion has no user")
	}
	if len(paths) == 0 {
		return nil
	}
	if j.Exec != nil {
		return j.deleteInBatches(ctx, h, paths)
	}
	j.Exec = func(ctx context.Context, h modules.Host, c modules.Command) (*modules.Result, error) {
		return h.Exec(ctx, c)
	}
	read := newGauge(h, path.Dir(paths[len(paths)-1]))
	return gauge.Watch(ctx, gauge.Standstill, read, func(ctx context.Context) error {
		return j.deleteInBatches(ctx, h, paths)
	})
}

func (j Job) deleteInBatches(ctx context.Context, h modules.Host, paths []string) error {
	size := 500 // a WAL directory can have more files than fit on a command line
	if j.RootFinishes {
		size = 1 // each path is gone before the next is touched
	}
	rm := []string{"rm", "-rf", "--one-file-system"}
	if j.SparesMounts {
		rm = append(rm, "--preserve-root=all")
	}
	for batch := range slices.Chunk(paths, size) {
		argv := slices.Concat(rm, []string{"--"}, batch)
		_, err := j.Exec(ctx, h, modules.Command{Argv: argv, User: j.User, Deadline: gauge.Deadline})
		if err != nil && j.RootFinishes && j.isBeyondUser(ctx, h, err) {
			err = removeAsRoot(ctx, h, batch[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isBeyondUser reports whether rm has left files, or its user no longer exists. An rm that was killed does not count.
func (j Job) isBeyondUser(ctx context.Context, r modules.Reader, failure error) bool {
	if exit, ok := errors.AsType[*modules.ExitError](failure); ok {
		return exit.Code == 1
	}
	accounts, err := userdb.ReadAccounts(ctx, r)
	return err == nil && !slices.ContainsFunc(accounts, func(a userdb.Account) bool { return a.Name == j.User })
}

// removeAsRoot is slower than rm, but a Host follows no link that another user could have made. It stops at a mount
// point, for which the kernel reports "busy" rather than "not empty".
func removeAsRoot(ctx context.Context, h modules.Host, name string) error {
	if err := h.Remove(ctx, name); !errors.Is(err, fs.ErrExist) { // matches ENOTEMPTY
		return err
	}
	entries, err := h.ReadDir(ctx, name)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := removeAsRoot(ctx, h, name+"/"+entry); err != nil {
			return err
		}
	}
	return h.Remove(ctx, name)
}

// newGauge counts the space that a disk gains. A total would take as long to read as the files to delete.
func newGauge(r modules.Reader, dir string) gauge.Source {
	query, reading := diskfree.Of(dir, diskfree.Free), gauge.Reading{What: "deletion in " + dir, Unit: gauge.Bytes}
	var before int64
	return func(ctx context.Context) (gauge.Reading, error) {
		result, err := r.Query(ctx, modules.Command{Argv: query.Argv()})
		if err != nil {
			return reading, err
		}
		disks, err := query.Parse(string(result.Stdout))
		if err != nil {
			return reading, err
		}
		before = cmp.Or(before, disks[0].Free)
		reading.Done, reading.Pulse = max(reading.Done, disks[0].Free-before), readPulse(ctx, r)
		return reading, nil
	}
}

// readPulse changes while rm uses the CPU. A disk with snapshots or other writers may gain no space.
func readPulse(ctx context.Context, r modules.Reader) (pulse int64) {
	names, _ := r.ReadDir(ctx, "/proc")
	for _, name := range names {
		if stat, _ := r.ReadFile(ctx, "/proc/"+name+"/stat", 0); strings.HasPrefix(string(stat), name+" (rm) ") {
			pulse += int64(crc32.ChecksumIEEE(stat))
		}
	}
	return pulse
}

package stopstart

import (
	"cmp"
	"context"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/modules"
)

// selectPaths returns the paths that exist. An empty directory does not count: it may be a mount point.
func selectPaths(ctx context.Context, r modules.Reader, paths []string) (present []string, _ error) {
	for _, name := range paths {
		stat, err := modules.Lookup(ctx, r, name)
		if err != nil {
			return nil, err
		}
		if stat == nil || slices.Contains(present, name) {
			continue
		}
		if stat.Mode.IsDir() {
			content, err := ListPrefixed(ctx, r, name, "")
			if err != nil {
				return nil, err
			}
			if len(content) == 0 {
				continue
			}
		}
		present = append(present, name)
	}
	return present, nil
}

// Delete returns a step that deletes files, and directories with their content. It follows no link.
func Delete(step string, paths ...string) modules.Module {
	return modules.Func{Name: step, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := selectPaths(ctx, r, paths)
		if len(present) == 0 {
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error {
			for _, name := range present {
				if err := deletePath(ctx, h, name); err != nil {
					return err
				}
			}
			return nil
		}
		return &modules.Change{Summary: "as listed", Deadline: gauge.Deadline, Apply: apply,
			Label: modules.Verb("delete").Of(strings.TrimPrefix(step, "delete "))}, nil
	}}
}

func deletePath(ctx context.Context, h modules.Host, name string) error {
	stat, err := modules.Lookup(ctx, h, name)
	if stat == nil {
		return err
	}
	if !stat.Mode.IsDir() {
		return h.Remove(ctx, name)
	}
	content, err := ListPrefixed(ctx, h, name, "")
	if err != nil {
		return err
	}
	// As the owner, who could otherwise replace the directory with a link and have root delete something else.
	rm := modules.Command{Argv: []string{"rm", "-rf", "--one-file-system", "--preserve-root=all", "--"}, User: stat.Owner}
	if err := RunDeletion(ctx, h, rm, content); err != nil {
		return modules.Hint(err, "unmount or delete what is left in %s, and run this again", name)
	}
	_ = h.Remove(ctx, name) // a mount point stays, empty
	return nil
}

// RunDeletion runs rm on the paths, in their order, for as long as it makes progress.
func RunDeletion(ctx context.Context, h modules.Host, rm modules.Command, paths []string) error {
	const maxArguments = 500 // a WAL directory can have more files than fit on a command line
	if len(paths) == 0 {
		return nil
	}
	read := newDeletionGauge(h, path.Dir(paths[len(paths)-1]))
	return gauge.Watch(ctx, gauge.Standstill, read, func(ctx context.Context) error {
		for some := range slices.Chunk(paths, maxArguments) {
			command := rm
			command.Argv, command.Deadline = slices.Concat(rm.Argv, some), gauge.Deadline
			if _, err := h.Exec(ctx, command); err != nil {
				return err
			}
		}
		return nil
	})
}

// newDeletionGauge counts the space that a disk gains. A total would take as long to read as the files to delete.
func newDeletionGauge(r modules.Reader, dir string) gauge.Source {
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
		reading.Done, reading.Pulse = max(reading.Done, disks[0].Free-before), readDeletionPulse(ctx, r)
		return reading, nil
	}
}

// readDeletionPulse changes while rm uses the CPU. A disk with snapshots or other writers may gain no space.
func readDeletionPulse(ctx context.Context, r modules.Reader) (pulse int64) {
	names, _ := r.ReadDir(ctx, "/proc")
	for _, name := range names {
		if stat, _ := r.ReadFile(ctx, "/proc/"+name+"/stat", 0); strings.HasPrefix(string(stat), name+" (rm) ") {
			pulse += int64(crc32.ChecksumIEEE(stat))
		}
	}
	return pulse
}

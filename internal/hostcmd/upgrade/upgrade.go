// Package upgrade holds the helper commands that transfer the result of pg_upgrade --link from the leader to its
// replicas. They run as postgres, while no server uses the data.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{Bundle(), Unbundle(), Discard(), LastChange()}
}

// Bundle takes the arguments OLD NEW DIRECTORY SIZE, where OLD and NEW are the data directories of pg_upgrade. It packs
// the files that a replica needs to build NEW. It writes the archive to DIRECTORY in parts of SIZE bytes (see [Part]),
// and prints the number of parts.
func Bundle() helper.Command {
	return helper.Command{Name: "upgrade-bundle", Needs: 4, Run: runBundle}
}

// Unbundle returns the helper command that builds a replica's new data directory, without modifying the old one. Its
// four arguments are directories: the old data, the new data, the separate WAL (or ""), and the output of [Bundle].
func Unbundle() helper.Command {
	return helper.Command{Name: "upgrade-unbundle", Needs: 4, Run: runUnbundle}
}

// Discard takes the arguments MAJOR DATA WAL [OTHER...]. It deletes the data of PostgreSQL version MAJOR, including
// that version's subdirectory in each tablespace. Each OTHER is the data directory of another version, and is used to
// find tablespaces that DATA no longer links to.
func Discard() helper.Command {
	return helper.Command{Name: "upgrade-discard", Needs: 3, Run: runDiscard}
}

// LastChange takes the old data directory of a pg_upgrade --link. It finds the most recently modified file that the old
// and new directories share, and prints it as a JSON [Change].
func LastChange() helper.Command {
	return helper.Command{Name: "upgrade-last-change", Needs: 1, Run: runLastChange}
}

// Part returns the path of one part of the archive that [Bundle] writes. Numbers start at 0.
func Part(dir string, number int) string { return fmt.Sprintf("%s/bundle.%05d", dir, number) }

const (
	control     = "global/pg_control"
	tablespaces = "pg_tblspc"
	wal         = "pg_wal"
)

// majorOf returns the major version of a data directory.
func majorOf(data string) (string, error) {
	text, err := os.ReadFile(data + "/PG_VERSION")
	return strings.TrimSpace(string(text)), err
}

// walkData walks a data directory and passes relative names to visit, each directory before its contents. It follows
// the WAL symlink, and enters only this version's directory in each tablespace.
func walkData(data string, visit func(name string, info fs.FileInfo) error) error {
	major, err := majorOf(data)
	if err != nil {
		return err
	}
	var enter func(dir string) error
	enter = func(dir string) error {
		entries, err := listDirectory(data, dir, major)
		if err != nil {
			return err
		}
		for _, e := range entries {
			err := visit(e.name, e.info)
			if err == nil && e.info.IsDir() {
				err = enter(e.name)
			}
			if err != nil && !errors.Is(err, fs.SkipDir) {
				return err
			}
		}
		return nil
	}
	return enter("")
}

// entry is a file or directory, named relative to its data directory.
type entry struct {
	name string
	info fs.FileInfo
}

func listDirectory(data, dir, major string) (entries []entry, _ error) {
	found, err := os.ReadDir(filepath.Join(data, dir))
	if err != nil {
		return nil, err
	}
	for _, e := range found {
		if filepath.Dir(dir) != tablespaces || strings.HasPrefix(e.Name(), "PG_"+major+"_") {
			entries = append(entries, entry{name: filepath.Join(dir, e.Name())})
		}
	}
	return entries, runInParallel(len(entries), func(i int) (err error) {
		entries[i].info, err = statEntry(data, entries[i].name)
		return err
	})
}

// maxReaders is how many files are looked at together. Clients wait meanwhile, and each file may need the disk.
const maxReaders = 8

// runInParallel calls do for each index below count.
func runInParallel(count int, do func(i int) error) error {
	var readers errgroup.Group
	for first := range min(count, maxReaders) {
		readers.Go(func() error {
			for i := first; i < count; i += maxReaders {
				if err := do(i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return readers.Wait()
}

func statEntry(data, name string) (fs.FileInfo, error) {
	if name == wal || filepath.Dir(name) == tablespaces {
		return os.Stat(filepath.Join(data, name))
	}
	return os.Lstat(filepath.Join(data, name))
}

func runDiscard(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	major, data, wal := args[0], args[1], args[2]
	if is, _ := majorOf(data); is != "" && is != major {
		return 1, fmt.Errorf("refused to delete %s: it has data of PostgreSQL %s, not %s", data, is, major)
	}
	// Delete the control file first, so that leftovers from a crash are not mistaken for valid data.
	targets := []string{filepath.Join(data, control)}
	for _, dir := range append([]string{data}, args[3:]...) {
		found, _ := filepath.Glob(filepath.Join(dir, tablespaces, "*", "PG_"+major+"_*")) // the pattern is valid
		targets = append(targets, found...)
	}
	for _, path := range append(targets, wal, data) {
		if err := os.RemoveAll(path); err != nil {
			return 1, err
		}
	}
	return 0, nil
}

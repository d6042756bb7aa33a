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

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Verbs lists the helper commands of this package.
func Verbs() []helper.Command { return []helper.Command{Bundle(), Unbundle(), Discard(), LastChange()} }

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
		entries, err := os.ReadDir(filepath.Join(data, dir))
		if err != nil {
			return err
		}
		for _, entry := range entries {
			name := filepath.Join(dir, entry.Name())
			if filepath.Dir(dir) == tablespaces && !strings.HasPrefix(entry.Name(), "PG_"+major+"_") {
				continue
			}
			info, err := statEntry(data, name)
			if err == nil {
				err = visit(name, info)
			}
			if err == nil && info.IsDir() {
				err = enter(name)
			}
			if err != nil && !errors.Is(err, fs.SkipDir) {
				return err
			}
		}
		return nil
	}
	return enter("")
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

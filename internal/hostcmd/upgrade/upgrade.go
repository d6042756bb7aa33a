// Package upgrade holds the verbs that bring the result of pg_upgrade --link from the leader to its replicas. They
// run as postgres, while no server uses the data.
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

// Verbs lists the verbs of this package.
func Verbs() []helper.Command { return []helper.Command{Bundle(), Unbundle(), Discard(), LastChange()} }

// Bundle takes OLD NEW FOLDER SIZE. It writes what a replica needs for the new data into parts of SIZE bytes
// (see Part), and prints their number.
func Bundle() helper.Command {
	return helper.Command{Name: "upgrade-bundle", Needs: 4, Run: bundleVerb}
}

// Unbundle takes OLD NEW WAL FOLDER, where WAL is "" if that is with the data. It makes the new data of a replica
// from its old data and the parts in the folder, and changes no old file.
func Unbundle() helper.Command {
	return helper.Command{Name: "upgrade-unbundle", Needs: 4, Run: unbundleVerb}
}

// Discard takes MAJOR DATA WAL [OTHER...]. It deletes the data of that version, with its share of the tablespaces.
// OTHER is data of another version, which names the tablespaces if DATA does not any more.
func Discard() helper.Command {
	return helper.Command{Name: "upgrade-discard", Needs: 3, Run: discardVerb}
}

// LastChange takes OLD, which pg_upgrade has linked. It prints a Change as JSON.
func LastChange() helper.Command {
	return helper.Command{Name: "upgrade-last-change", Needs: 1, Run: lastChangeVerb}
}

// Part is the path of a part of the bundle, from 0.
func Part(folder string, number int) string { return fmt.Sprintf("%s/bundle.%05d", folder, number) }

const (
	control     = "global/pg_control"
	tablespaces = "pg_tblspc"
	wal         = "pg_wal"
)

// majorOf returns the version of the data in a folder.
func majorOf(data string) (string, error) {
	text, err := os.ReadFile(data + "/PG_VERSION")
	return strings.TrimSpace(string(text)), err
}

// walk visits the data in a folder by relative names, folders first. It enters the link to the WAL, and of each
// tablespace the folder of this version.
func walk(data string, visit func(name string, info fs.FileInfo) error) error {
	major, err := majorOf(data)
	if err != nil {
		return err
	}
	var enter func(folder string) error
	enter = func(folder string) error {
		entries, err := os.ReadDir(filepath.Join(data, folder))
		if err != nil {
			return err
		}
		for _, entry := range entries {
			name := filepath.Join(folder, entry.Name())
			if filepath.Dir(folder) == tablespaces && !strings.HasPrefix(entry.Name(), "PG_"+major+"_") {
				continue
			}
			info, err := describe(data, name)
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

func describe(data, name string) (fs.FileInfo, error) {
	if name == wal || filepath.Dir(name) == tablespaces {
		return os.Stat(filepath.Join(data, name))
	}
	return os.Lstat(filepath.Join(data, name))
}

func discardVerb(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	major, data, wal := args[0], args[1], args[2]
	if is, _ := majorOf(data); is != "" && is != major {
		return 1, fmt.Errorf("%s has data of PostgreSQL %s, not %s, and is not deleted", data, is, major)
	}
	// First, so that what a crash leaves is not taken for data.
	doomed := []string{filepath.Join(data, control)}
	for _, folder := range append([]string{data}, args[3:]...) {
		found, _ := filepath.Glob(filepath.Join(folder, tablespaces, "*", "PG_"+major+"_*")) // the pattern is valid
		doomed = append(doomed, found...)
	}
	for _, path := range append(doomed, wal, data) {
		if err := os.RemoveAll(path); err != nil {
			return 1, err
		}
	}
	return 0, nil
}

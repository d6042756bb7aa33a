//go:build linux

package local

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// checkJournalAccess fails for a user who may not read the system's journal. journalctl would succeed with that user's
// own entries, which looks as if no service had logged anything.
func checkJournalAccess() error {
	if os.Geteuid() == 0 {
		return nil
	}
	stored, _ := filepath.Glob("/var/log/journal/*/system.journal") // only a bad pattern is an error
	volatile, _ := filepath.Glob("/run/log/journal/*/system.journal")
	if slices.ContainsFunc(append(stored, volatile...), func(path string) bool {
		return unix.Access(path, unix.R_OK) == nil
	}) {
		return nil
	}
	return fmt.Errorf("only root and the groups adm and systemd-journal may read the system's journal: %w",
		fs.ErrPermission)
}

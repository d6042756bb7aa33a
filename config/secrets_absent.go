package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/modules/quote"
)

const absentText = `the secrets in %[1]s/ are missing
This command needs %[2]s.
Secrets are kept out of git, so a clone of the repository has none.
Copy %[1]s/ from a colleague, or from your backup of that directory.
Do not create new secrets for a running cluster. New passwords lock out its clients, and cannot decrypt its backups.
If no copy is left, or the cluster is not built yet, see docs/security.md#missing-secrets.`

// absentError is the error for a secret's file in a checkout that has no secrets at all.
type absentError struct{ path string }

func (e *absentError) Error() string {
	return fmt.Sprintf("the file %s: %v", e.path, inputfile.Reason(fs.ErrNotExist))
}

// findSecretsDir returns the nearest directory named secrets above a file, or "".
func findSecretsDir(path string) string {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if filepath.Base(dir) == "secrets" {
			return dir
		}
	}
	return ""
}

// isAbsentSecret reports whether a file belongs in a directory secrets that is missing, or has only files such as
// .gitignore. A file that is missing among others is more likely a typo, or a secret that is yet to be created.
func isAbsentSecret(path string) bool {
	dir := findSecretsDir(path)
	if dir == "" {
		return false
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".") })
}

// findAbsent returns the path of an absentError among the arguments of a message, or "".
func findAbsent(args []any) string {
	for _, arg := range args {
		err, _ := arg.(error)
		if absent, is := errors.AsType[*absentError](err); is {
			return absent.path
		}
		if list, is := errors.AsType[*Error](err); is && len(list.Problems) == 1 {
			return list.Problems[0].absent
		}
	}
	return ""
}

// describeAbsent returns one message for each directory whose secrets are missing, and the remaining problems.
func describeAbsent(problems []Problem) (texts []string, others []Problem) {
	names := map[string][]string{} // by directory
	for _, p := range problems {
		if p.absent == "" || p.Pos.isVaulted() { // a path from an encrypted file must not be shown
			others = append(others, p)
			continue
		}
		dir := findSecretsDir(p.absent)
		names[dir] = append(names[dir], strings.TrimPrefix(p.absent, dir+string(filepath.Separator)))
	}
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		files, noun := slices.Compact(slices.Sorted(slices.Values(names[dir]))), "the files "
		if len(files) == 1 {
			noun = "the file "
		}
		texts = append(texts, quote.Printable(fmt.Sprintf(absentText, dir, noun+strings.Join(files, ", "))))
	}
	return texts, others
}

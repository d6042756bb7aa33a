package selfcheck_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The role os gives OOMPolicy, TasksMax and the guard against needrestart to the units that roles claim, and to those
// named pgrun-*. So a package that defines a unit must do one or the other, and a transient unit must have a name.
func TestEveryUnitHasItsLimits(t *testing.T) {
	exempt := map[string]string{
		"internal/ansible/tasks/run/reboot.go": "the unit only begins a reboot",
		"roles/logging/forward.go":             "the unit only checks a file",
		"roles/internal/resize/resize.go":      "drop-ins for other units",
		"roles/internal/patroni/conf/unit.go":  "the parent package claims the unit",
		"modules/fake/commands.go":             "starts nothing",
		"roles/service/guest.go":               "the role of the service claims the unit",
	}
	definition := regexp.MustCompile(`\[Service\]|"systemd-run"`)
	coverage := regexp.MustCompile(`"pgrun-[a-z]|\bUnits: +(\[\]string|unitNames)|claims\.Units|restorekit\.\w+Unit\b`)
	ownLimit := regexp.MustCompile(`(OOMPolicy|TasksMax)=`)
	sources, isCovered := readUnitSources(t), map[string]bool{}
	for path, text := range sources {
		if coverage.MatchString(text) {
			isCovered[filepath.Dir(path)] = true
		}
	}
	for path, text := range sources {
		switch {
		case !definition.MatchString(text) || exempt[path] != "":
		case !isCovered[filepath.Dir(path)]:
			t.Errorf("%s defines a unit that is neither claimed nor named pgrun-*", path)
		case strings.Count(text, `"systemd-run"`) > strings.Count(text, `"--unit=`):
			t.Errorf("%s starts a transient unit without a name", path)
		case ownLimit.MatchString(text) && path != "roles/os/units.go":
			t.Errorf("%s sets a limit that roles/os/units.go overrides", path)
		}
	}
}

func readUnitSources(t *testing.T) map[string]string {
	sources := map[string]string{}
	for _, root := range []string{"command", "internal", "modules", "roles", "runner"} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if entry.IsDir() || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata") {
				return nil
			}
			text, err := os.ReadFile(path)
			sources[path] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

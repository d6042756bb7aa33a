package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// stableAPI lists the directories of the packages that programs may rely on.
type stableAPI struct {
	public []string // all exported names are stable
	roles  []string // only Name, New and Role are stable
}

const heading = "## Public packages"

var (
	// tableRow is a row whose first cell is a package.
	tableRow = regexp.MustCompile("(?m)^\\| `([a-z0-9/]+)` \\|")
	// roleAPIChange matches apidiff's messages about Name, New and Role, and about Role's fields and methods.
	roleAPIChange = regexp.MustCompile(`^(\(\*)?(Name|New|Role)\b|method set of \*?Role\b`)
	typeChange    = regexp.MustCompile(`: changed from (.+) to (.+)$`)
	internalPath  = regexp.MustCompile(`(/\w+)*/internal/(\w+/)*`)
)

// readPublicPackages returns the packages listed in the table of a page.
func readPublicPackages(page string) ([]string, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(text), heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	var dirs []string
	for _, row := range tableRow.FindAllStringSubmatch(section, -1) {
		dirs = append(dirs, row[1])
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("%s has no table of packages below %q, so nothing was compared", page, heading)
	}
	return dirs, nil
}

// compareTrees returns the incompatible changes from one tree to another.
func compareTrees(released, working string, p stableAPI) ([]string, error) {
	dirs := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.public, p.roles))))
	now, err := loadPackages(working, dirs)
	if err != nil {
		return nil, fmt.Errorf("a public package of the working tree does not load: %w", err)
	}
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { // skip new packages
		_, err := os.Stat(filepath.Join(released, dir))
		return errors.Is(err, fs.ErrNotExist)
	})
	then, err := loadPackages(released, dirs)
	if err != nil {
		return nil, fmt.Errorf("a public package of the release does not load: %w", err)
	}
	var breaks []string
	for _, dir := range dirs {
		for _, change := range apidiff.Changes(then[dir], now[dir]).Changes {
			if change.Compatible || isInternalMove(change.Message) {
				continue
			}
			if slices.Contains(p.public, dir) || roleAPIChange.MatchString(change.Message) {
				breaks = append(breaks, dir+": "+change.Message)
			}
		}
	}
	return breaks, nil
}

// isInternalMove reports whether a type differs only in the path of an internal package, which no program can import.
func isInternalMove(message string) bool {
	types := typeChange.FindStringSubmatch(message)
	if types == nil || types[1] == types[2] {
		return false
	}
	return internalPath.ReplaceAllString(types[1], "/internal/") == internalPath.ReplaceAllString(types[2], "/internal/")
}

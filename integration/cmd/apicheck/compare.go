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

// promise names, by their folders, the packages that programs may rely on.
type promise struct {
	public []string // with all that they export
	roles  []string // with Name, New and Role
}

const heading = "## Public packages"

var (
	// tableRow is a row whose first cell is a package.
	tableRow = regexp.MustCompile("(?m)^\\| `([a-z0-9/]+)` \\|")
	// ofRole matches what apidiff says of Name, New and Role, and of Role's fields and methods.
	ofRole = regexp.MustCompile(`^(\(\*)?(Name|New|Role)\b|method set of \*?Role\b`)
)

// listed returns the packages in the table of a page.
func listed(page string) ([]string, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(text), heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	var folders []string
	for _, row := range tableRow.FindAllStringSubmatch(section, -1) {
		folders = append(folders, row[1])
	}
	if len(folders) == 0 {
		return nil, fmt.Errorf("%s has no table of packages below %q, so nothing was compared", page, heading)
	}
	return folders, nil
}

// compare returns the incompatible changes from one tree to another.
func compare(released, working string, p promise) ([]string, error) {
	folders := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.public, p.roles))))
	now, err := load(working, folders)
	if err != nil {
		return nil, fmt.Errorf("a public package of the working tree does not load: %w", err)
	}
	folders = slices.DeleteFunc(folders, func(folder string) bool { // those that are new
		_, err := os.Stat(filepath.Join(released, folder))
		return errors.Is(err, fs.ErrNotExist)
	})
	then, err := load(released, folders)
	if err != nil {
		return nil, fmt.Errorf("a public package of the release does not load: %w", err)
	}
	var breaks []string
	for _, folder := range folders {
		for _, change := range apidiff.Changes(then[folder], now[folder]).Changes {
			if !change.Compatible && (slices.Contains(p.public, folder) || ofRole.MatchString(change.Message)) {
				breaks = append(breaks, folder+": "+change.Message)
			}
		}
	}
	return breaks, nil
}

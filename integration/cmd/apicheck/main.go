// Apicheck compares the public packages of the working tree with those of the last release, and
// fails on every change that would break a program. docs/library.md lists the packages.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// release is the commit of the last release.
const release = "bb649b7e"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func run() error {
	root, err := commandOutput(".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	breaks, err := checkCompatibility(strings.TrimSpace(root), release)
	if err != nil {
		return err
	}
	if len(breaks) > 0 {
		fmt.Println(strings.Join(breaks, "\n"))
		return errors.New("these changes break programs written against " + release +
			": keep the old name, mark it `Deprecated:`, and add the new one beside it")
	}
	fmt.Println("apicheck: the public packages are compatible with", release)
	return nil
}

// checkCompatibility returns the incompatible changes in the working tree at root since a commit.
func checkCompatibility(root, commit string) ([]string, error) {
	public, err := readPublicPackages(filepath.Join(root, "docs", "library.md"))
	if err != nil {
		return nil, err
	}
	released, err := os.MkdirTemp("", "apicheck")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(released) }()
	if err := exportCommit(root, commit, released); err != nil {
		return nil, err
	}
	roles, err := rolePackages(released)
	if err != nil {
		return nil, err
	}
	return compareTrees(released, root, stableAPI{public: public, roles: roles})
}

//go:build integration || bench

package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// RepoPath returns the absolute path of a file of the repository, or without arguments that of its root.
func RepoPath(t *testing.T, elements ...string) string {
	t.Helper()
	dir, err := os.Getwd()
	Must(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, filepath.Join(elements...))
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			t.Fatal("no go.mod in or above the working directory")
		}
		dir = parent
	}
}

// Testdata returns the absolute path of a file in integration/testdata, which all tests share.
func Testdata(t *testing.T, elements ...string) string {
	t.Helper()
	return RepoPath(t, "integration", "testdata", filepath.Join(elements...))
}

// ReadExample returns the inventory of that name in playbooks/examples.
func ReadExample(t *testing.T, name string) string {
	t.Helper()
	return string(ReadFile(t, RepoPath(t, "playbooks", "examples", name+".yml")))
}

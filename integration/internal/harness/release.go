//go:build integration || bench

package harness

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// FormerRelease is a checkout of a release, with its binary built.
type FormerRelease struct{ Dir string }

func BuildRelease(t *testing.T, commit string) FormerRelease {
	t.Helper()
	dir := t.TempDir()
	RunCommand(t, "", "git", "clone", "--quiet", "--shared", "--no-checkout", RepoPath(t), dir)
	RunCommand(t, dir, "git", "checkout", "--quiet", commit)
	RunCommand(t, dir, "make", "build")
	return FormerRelease{dir}
}

func (f FormerRelease) Binary() string { return filepath.Join(f.Dir, "bin", "pgrun") }

// newerKeys matches the lab's keys that former releases do not know.
var newerKeys = regexp.MustCompile(
	`, require_backups: false|(?m:^ *(patroni: \{lose_unlogged: \[all\]|pki: \{members: false, required: false)\}\n)`)

// Run runs the release's own pgrun on the cluster, and expects exit 0. The inventory lacks the newer keys meanwhile.
func (f FormerRelease) Run(t *testing.T, c *Cluster, args ...string) {
	t.Helper()
	for _, path := range []string{c.Inventory(), filepath.Join(c.Dir, "group_vars", "all.yml")} {
		if text, _ := os.ReadFile(path); newerKeys.Match(text) { // the second file may be missing
			WriteFile(t, path, newerKeys.ReplaceAllString(string(text), ""))
			defer WriteFile(t, path, string(text))
		}
	}
	p := Prepare(t.Context(), t, append(args, "-i", c.Inventory())...)
	p.Cmd.Path = f.Binary()
	p.Start(t).Wait(t).Want(t, 0)
}

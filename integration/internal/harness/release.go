//go:build integration || bench

package harness

import (
	"path/filepath"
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

// Run runs the release's own pgrun on the cluster, and expects exit 0.
func (f FormerRelease) Run(t *testing.T, c *Cluster, args ...string) {
	t.Helper()
	p := Prepare(t.Context(), t, append(args, "-i", c.Inventory())...)
	p.Cmd.Path = f.Binary()
	p.Start(t).Wait(t).Want(t, 0)
}

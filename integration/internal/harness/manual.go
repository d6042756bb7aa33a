//go:build integration || bench

package harness

import (
	"flag"
	"os"
	"testing"

	"github.com/pgrun/pgrun/integration/manual"
)

var update = flag.Bool("update", os.Getenv("PGRUN_UPDATE") == "1", "write the commands' output into the manual")

// IsUpdatingManual reports whether tests write the commands' output into the manual.
func IsUpdatingManual() bool { return *update }

// Manual returns the pages of the manual.
func Manual(t *testing.T) manual.Pages {
	t.Helper()
	return manual.Pages(RepoPath(t, "docs"))
}

// Show fails the test unless a page of the manual has a block "```console NAME". With -update, it writes the command
// and its output into that block.
func (r Result) Show(t *testing.T, block string) Result {
	t.Helper()
	pages := Manual(t)
	if _, err := pages.Find(block); err != nil {
		t.Error(err)
		return r
	}
	if *update {
		t.Logf("all output for %s:\n%s%s", block, r.Stderr, r.Stdout)
		Must(t, pages.Fill(block, func(old string) string { return manual.Transcript(r.Args, r.Stderr+r.Stdout, old) }))
	}
	return r
}

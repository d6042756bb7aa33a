package image

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sync/errgroup"
)

// Like the real one, this apt-get fails while another runs.
const fakeApt = `#!/bin/sh
PATH=/usr/bin:/bin
mkdir "$0.lock" && sleep 0.2 && rmdir "$0.lock"
`

func TestTwoBuildsInstallDebootstrapInTurn(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("TMPDIR", dir)
	if err := os.Symlink("/bin/sh", filepath.Join(dir, "sh")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "apt-get"), []byte(fakeApt), 0o700); err != nil {
		t.Fatal(err)
	}
	var builds errgroup.Group
	for range 2 {
		builds.Go(func() error { return installDebootstrap(t.Context()) })
	}
	if err := builds.Wait(); err != nil {
		t.Error(err)
	}
}

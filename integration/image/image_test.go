package image

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

// Like the real one, this apt-get fails while another runs.
const fakeApt = `#!/bin/sh
PATH=/usr/bin:/bin
mkdir "$0.lock" || { echo "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7"; exit 100; }
sleep 0.2 && rmdir "$0.lock"
`

func TestTwoBuildsInstallDebootstrapInTurn(t *testing.T) {
	dir := t.TempDir()
	for _, program := range []string{"sh", "grep", "sleep"} { // but not debootstrap
		path, err := exec.LookPath(program)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(path, filepath.Join(dir, program)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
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

func TestUnreachableMirrorNamesTheFirewall(t *testing.T) {
	for output, want := range map[string]bool{
		"W: Failed to fetch InRelease  Temporary failure resolving 'deb.debian.org'": true,
		"Could not connect to deb.debian.org:80, connection timed out":               true,
		"E: Unable to locate package patroni":                                        false,
	} {
		err := explainUnreachableMirror(errors.New(output))
		if got := strings.Contains(err.Error(), "firewall"); got != want {
			t.Errorf("%s: %v", output, err)
		}
	}
}

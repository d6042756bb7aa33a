//go:build integration

package releases

import (
	"bytes"
	"debug/macho"
	"encoding/json"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// debWithCommit matches a package name with a version such as 0.4.0~dev+20270101000000.0123456789ab.
var debWithCommit = regexp.MustCompile(`^pgrun_\d+\.\d+\.\d+(~[0-9a-z.]+)?\+\d{14}\.[0-9a-f]{12}_\w+\.deb$`)

// TestRelease builds a release of the same commit in two directories. The builds must be byte-identical and contain all
// artifacts.
func TestRelease(t *testing.T) {
	t.Parallel()
	var sums [2][]byte
	var dist string
	for i := range sums {
		clone := filepath.Join(t.TempDir(), strings.Repeat("folder", i+1))
		harness.RunCommand(t, "", "git", "clone", "--quiet", "--no-hardlinks", harness.RepoPath(t), clone)
		harness.RunCommand(t, clone, "make", "release", "ARCHES="+runtime.GOARCH)
		dist = filepath.Join(clone, "dist")
		harness.RunCommand(t, dist, "sha256sum", "--check", "--strict", "SHA256SUMS")
		sums[i] = harness.ReadFile(t, filepath.Join(dist, "SHA256SUMS"))
	}
	if !bytes.Equal(sums[0], sums[1]) {
		t.Errorf("two builds differ:\n%s\n%s", sums[0], sums[1])
	}
	for _, name := range []string{
		"pgrun-linux-" + runtime.GOARCH, "THIRD-PARTY.txt", "pgrun.cdx.json",
		filepath.Base(debIn(t, dist)), "pgrun-darwin-" + runtime.GOARCH + ".tar.gz",
	} {
		if !strings.Contains(string(sums[0]), "  "+name+"\n") {
			t.Errorf("%s has no checksum:\n%s", name, sums[0])
		}
	}
	if name := filepath.Base(debIn(t, dist)); !debWithCommit.MatchString(name) {
		t.Errorf("%s does not have a version of the form NUMBER+TIME.COMMIT", name)
	}
	checkMacArchive(t, dist)
	unpacked := t.TempDir()
	harness.RunCommand(t, unpacked, "dpkg-deb", "--extract", debIn(t, dist), ".")
	harness.RunCommand(t, unpacked, "test", "-s", "usr/share/doc/pgrun/docs/roles/patroni.md")
	var bill struct {
		BomFormat  string
		Components []struct{ Name, Version string }
	}
	if err := json.Unmarshal(harness.ReadFile(t, filepath.Join(dist, "pgrun.cdx.json")), &bill); err != nil ||
		bill.BomFormat != "CycloneDX" || len(bill.Components) < 10 {
		t.Errorf("the bill of materials is %+v, %v", bill, err)
	}
	notices := string(harness.ReadFile(t, filepath.Join(dist, "THIRD-PARTY.txt")))
	for _, c := range bill.Components {
		if !strings.Contains(notices, "\n"+c.Name+" "+c.Version+" (") {
			t.Errorf("%s %s is in the binary, and its licence is not in THIRD-PARTY.txt", c.Name, c.Version)
		}
	}
}

// debIn returns the package for this machine's architecture.
func debIn(t *testing.T, dist string) string {
	t.Helper()
	found, _ := filepath.Glob(filepath.Join(dist, "pgrun_*_"+runtime.GOARCH+".deb"))
	if len(found) != 1 {
		t.Fatalf("the packages in %s are %q", dist, found)
	}
	return found[0]
}

// checkMacArchive checks that the archive has a macOS executable and the release's Linux worker.
func checkMacArchive(t *testing.T, dist string) {
	t.Helper()
	dir, worker := t.TempDir(), "pgrun-linux-"+runtime.GOARCH
	harness.RunCommand(t, dir, "tar", "-xzf", filepath.Join(dist, "pgrun-darwin-"+runtime.GOARCH+".tar.gz"))
	harness.RunCommand(t, dir, "cmp", "pgrun/"+worker, filepath.Join(dist, worker))
	harness.RunCommand(t, dir, "test", "-x", "pgrun/pgrun")
	harness.RunCommand(t, dir, "test", "-s", "pgrun/docs/roles/patroni.md")
	controller, err := macho.Open(filepath.Join(dir, "pgrun", "pgrun"))
	if err != nil {
		t.Fatalf("the controller is not a macOS executable: %v", err)
	}
	controller.Close()
}

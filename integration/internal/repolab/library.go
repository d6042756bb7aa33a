//go:build integration || bench

package repolab

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// LibraryPackage has a library with its release in its name, as TimescaleDB's package has: $libdir/lab-RELEASE.
const LibraryPackage = "postgresql-17-lab"

const buildLibrary = `cd "$(mktemp -d)"; lib=usr/lib/postgresql/17/lib
mkdir -p p/DEBIAN p/$lib; cp /$lib/fuzzystrmatch.so p/$lib/lab-$1.so
printf 'Package: %s\nVersion: %s.0-1\nArchitecture: all\nMaintainer: lab\nDescription: lab\n' $2 $1 >p/DEBIAN/control
dpkg-deb --build p /var/tmp/library.deb`

// PublishLibrary adds a release of LibraryPackage. Its library is a copy of the host's fuzzystrmatch.
func (r *Repository) PublishLibrary(t *testing.T, on *lab.Host, release int) {
	t.Helper()
	harness.Exec(t, on, "sh", "-ec", buildLibrary, "build", strconv.Itoa(release), LibraryPackage)
	const built = "/var/tmp/library.deb"
	content, err := on.Exec(t.Context(), "cat", built)
	harness.Must(t, err)
	file := fmt.Sprintf("%s_%d.deb", LibraryPackage, release)
	harness.WriteFile(t, filepath.Join(r.dir, file), content)
	r.entries[release] += fmt.Sprintf("%s\nFilename: ./%s\nSize: %d\nSHA256: %x\n\n",
		harness.Exec(t, on, "dpkg-deb", "--field", built), file, len(content), sha256.Sum256([]byte(content)))
	r.writeIndex(t)
}

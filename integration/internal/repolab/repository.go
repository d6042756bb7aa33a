//go:build integration || bench

package repolab

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// Repository is a flat repository. The test's process serves it at the gateway of the lab's network, so it outlives
// every host.
type Repository struct {
	URI     string
	dir     string
	keyring string         // gpg's home directory
	entries map[int]string // the index entries of each release
}

// Start serves an empty repository until the test ends. It needs gpg on this machine.
func Start(t *testing.T, c *harness.Cluster) *Repository {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(c.Subnet.Masked().Addr().Next().String(), "0"))
	harness.Must(t, err)
	r := &Repository{dir: t.TempDir(), keyring: t.TempDir(), entries: map[int]string{}}
	t.Cleanup(func() { harness.Must(t, exec.Command("gpgconf", "--homedir", r.keyring, "--kill", "gpg-agent").Run()) })
	r.runGPG(t, "", "--passphrase=", "--quick-generate-key", "lab", "ed25519", "sign", "never")
	files := http.FileServer(http.Dir(r.dir))
	server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			request.Header.Del("If-Modified-Since") // two releases may appear within a second
			files.ServeHTTP(w, request)
		})}}
	server.Start()
	t.Cleanup(server.Close)
	r.URI = server.URL
	r.writeIndex(t)
	return r
}

// Section returns the value of apt_repo that selects the repository, as one line of YAML.
func (r *Repository) Section(t *testing.T) string {
	t.Helper()
	_, rest, _ := strings.Cut(r.runGPG(t, "", "--with-colons", "--list-keys"), "\nfpr:")
	return fmt.Sprintf("{source: mirror, uris: [%q], suites: [./], fingerprint: %q, key: %q}", r.URI,
		strings.TrimLeft(rest, ":")[:40], r.runGPG(t, "", "--armor", "--export"))
}

func (r *Repository) runGPG(t *testing.T, input string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	gpg := exec.CommandContext(t.Context(), "gpg", append([]string{"--batch", "--homedir", r.keyring}, args...)...)
	gpg.Stdin, gpg.Stderr = strings.NewReader(input), &stderr
	out, err := gpg.Output()
	if err != nil {
		t.Fatalf("gpg %q: %v: %s", args, err, &stderr)
	}
	return string(out)
}

// Use makes the repository the source of an inventory that Lab.Describe has written. Debian's mirror stays.
func (r *Repository) Use(t *testing.T, c *harness.Cluster) {
	t.Helper()
	path := filepath.Join(c.Dir, "group_vars", "all.yml")
	harness.WriteFile(t, path,
		strings.Replace(string(harness.ReadFile(t, path)), "{source: distribution}", r.Section(t), 1))
}

// repack prints the control file of each package, and leaves the packages in /var/tmp/repack. Packages of one source
// then depend on each other's exact version, which is the hardest case for apt. pgBackRest compares the version in its
// program with its peer's, so its last digit is raised there too.
const repack = `release=$1; shift
rm -rf /var/tmp/repack; mkdir /var/tmp/repack; cd /var/tmp/repack
apt-cache show "$@" >/dev/null 2>&1 || apt-get update -q >&2
for name; do
  old=$(apt-cache madison $name | awk '!/\+lab/ { print $3; exit }')
  cp /var/cache/apt/archives/${name}_$(echo $old | sed s/:/%3a/)_*.deb . 2>/dev/null || apt-get download $name=$old >&2
  dpkg-deb --raw-extract ${name}_*.deb $name; rm ${name}_*.deb
  new=$old+lab$release
  if [ $name = pgbackrest ]; then
    program=$(echo ${old%%-*} | awk -F. -v OFS=. -v n=$release '{ $NF += n; print }')
    perl -pi -e "s/\Q${old%%-*}\E/$program/g" $name/usr/bin/pgbackrest
    new=$program-${new#*-}
  fi
  sed -i "s/^Version: .*/Version: $new/" $name/DEBIAN/control
  echo $name $old $new >>versions
done
while read name old new; do
  for sibling in $(awk -v old=$old '$2 == old { print $1 }' versions); do
    sed -i -E "/^Depends:/s/ $sibling \([>=]+ [^)]*\)/ $sibling (= $new)/" $name/DEBIAN/control
  done
  mkdir -p $name/usr/share/lab; echo $new >$name/usr/share/lab/$name
  (cd $name; find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
  dpkg-deb -Znone --build $name $name.deb >&2
done <versions`

// Publish adds a release of Debian's packages, with "+labRELEASE" after each version. Earlier releases stay. The
// packages are repacked on a host that can get them; nothing is installed there. A release is a number from 1 to 8.
func (r *Repository) Publish(t *testing.T, on *lab.Host, release int, names ...string) {
	t.Helper()
	harness.Exec(t, on, append([]string{"sh", "-ec", repack, "repack", strconv.Itoa(release)}, names...)...)
	for _, name := range names {
		built, file := "/var/tmp/repack/"+name+".deb", fmt.Sprintf("%s_%d.deb", name, release)
		content, err := on.Exec(t.Context(), "cat", built)
		harness.Must(t, err)
		harness.WriteFile(t, filepath.Join(r.dir, file), content)
		r.entries[release] += fmt.Sprintf("%s\nFilename: ./%s\nSize: %d\nSHA256: %x\n\n",
			harness.Exec(t, on, "dpkg-deb", "--field", built), file, len(content), sha256.Sum256([]byte(content)))
	}
	harness.Exec(t, on, "rm", "-r", "/var/tmp/repack")
	r.writeIndex(t)
}

// Withdraw removes a release from the index, and deletes its files.
func (r *Repository) Withdraw(t *testing.T, release int) {
	t.Helper()
	delete(r.entries, release)
	r.writeIndex(t)
	files, err := filepath.Glob(filepath.Join(r.dir, fmt.Sprintf("*_%d.deb", release)))
	harness.Must(t, err)
	for _, file := range files {
		harness.Must(t, os.Remove(file))
	}
}

func (r *Repository) writeIndex(t *testing.T) {
	t.Helper()
	index := ""
	for _, release := range slices.Sorted(maps.Keys(r.entries)) {
		index += r.entries[release]
	}
	release := fmt.Sprintf("Origin: lab\nDate: %s\nSHA256:\n %x %d Packages\n",
		time.Now().UTC().Format(time.RFC1123), sha256.Sum256([]byte(index)), len(index))
	harness.WriteFile(t, filepath.Join(r.dir, "Packages"), index)
	harness.WriteFile(t, filepath.Join(r.dir, "InRelease"), r.runGPG(t, release, "--clearsign"))
}

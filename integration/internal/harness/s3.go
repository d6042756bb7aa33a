//go:build integration || bench

package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

// gateway is an S3-compatible server that stores objects in a directory.
const gateway = "github.com/versity/versitygw/cmd/versitygw@v1.8.0"

// BuildGateway builds the S3 server and returns its directory. Go's caches speed up later builds.
func BuildGateway(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", gateway)
	install.Dir, install.Env = dir, append(os.Environ(), "GOBIN="+dir)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// ServeBucket starts an S3 server with the bucket backups on a host. Its certificate is s3.crt in the lab's directory.
func (c *Cluster) ServeBucket(t *testing.T, h *lab.Host, programs string) {
	t.Helper()
	Must(t, h.Copy(t.Context(), programs, "/usr/local/bin"))
	Exec(t, h, "mkdir", "-p", "/srv/s3/backups")
	Exec(t, h, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days",
		"2",
		"-subj", "/CN=storage", "-addext", "subjectAltName=DNS:"+h.Container(), "-keyout", "/srv/s3.key", "-out",
		"/srv/s3.crt")
	Exec(t, h, "systemd-run", "--unit=s3", "--setenv=ROOT_ACCESS_KEY=operator", "--setenv=ROOT_SECRET_KEY=not a secret",
		"versitygw", "--port=:9000", "--region=here", "--cert=/srv/s3.crt", "--key=/srv/s3.key", "posix", "/srv/s3")
	WriteFile(t, filepath.Join(c.Dir, "s3.crt"), Exec(t, h, "cat", "/srv/s3.crt")+"\n")
}

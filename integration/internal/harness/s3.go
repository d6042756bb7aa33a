//go:build integration || bench

package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

// gateway is a server that speaks S3 and keeps objects in a folder.
const gateway = "github.com/versity/versitygw/cmd/versitygw@v1.8.0"

// BuildGateway returns a folder with the program. Go's cache keeps what it was built from.
func BuildGateway(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", gateway)
	install.Dir, install.Env = folder, append(os.Environ(), "GOBIN="+folder)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return folder
}

// ServeBucket has a host serve the bucket backups. Its certificate is s3.crt in the lab's folder.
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

package patroni_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/roles/patroni"
)

// Patroni splits the command into words as a shell does.
func TestMemberWithFullDiskIsNotPromoted(t *testing.T) {
	for name, c := range map[string]struct {
		wal  string
		fits bool
	}{
		"room":    {t.TempDir(), true},
		"full":    {"/proc", false}, // a file system without a free block
		"no disk": {filepath.Join(t.TempDir(), "absent"), false},
	} {
		data := t.TempDir()
		if err := os.Symlink(c.wal, filepath.Join(data, "pg_wal")); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("/bin/sh", "-c", "exec "+patroni.HasRoom(data)).CombinedOutput()
		if (err == nil) != c.fits {
			t.Errorf("%s: %v, %s", name, err, out)
		}
	}
}

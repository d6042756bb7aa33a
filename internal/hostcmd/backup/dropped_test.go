package backup_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// The time from the log is kept even after its line is gone.
func TestDroppedWAL(t *testing.T) {
	dir := t.TempDir()
	log, file := filepath.Join(dir, "orders.log"), filepath.Join(dir, "dropped.prom")
	const pushed = "2026-12-21 14:00:00.123 P00   INFO: push 1 WAL file(s) to archive: 000000010000000000000004\n"
	const lost = "2026-12-21 13:00:00.456 P00   WARN: dropped WAL file '000000010000000000000003' because " +
		"archive queue exceeded 64MB\n"
	for _, x := range []struct{ name, log, rotated, want string }{
		{"no log", "", "", "0"},
		{"none", pushed, pushed, "0"},
		{"rotated", pushed, lost + pushed, "1797858000"},
		{"gone", pushed, "", "1797858000"},
		{"again", strings.Replace(lost, "13:00:00", "13:00:10", 1) + lost, "", "1797858010"},
	} {
		for path, text := range map[string]string{log: x.log, log + ".1": x.rotated} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c := exec.CommandContext(t.Context(), os.Args[0], helper.Prefix, "tell-dropped", file, log)
		c.Env = append(os.Environ(), "TZ=UTC")
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		text, err := os.ReadFile(file)
		if err != nil || !strings.HasSuffix(string(text), "\npgrun_wal_dropped_timestamp_seconds "+x.want+"\n") {
			t.Errorf("%s: %v\n%s", x.name, err, text)
		}
	}
}

package backupstatus

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyTheStrayTimelinesAreSetAside(t *testing.T) {
	data := filepath.Join(t.TempDir(), "my data")
	stays := map[string]bool{
		"00000009.history": true, "000000090000000A0000000A": true, "archive_status/00000009.history.done": true,
		"0000000A.history": false, "0000000B0000000000000001": false, "archive_status/0000000A.history.done": false,
	}
	if err := os.MkdirAll(data+"/pg_wal/archive_status", 0o700); err != nil {
		t.Fatal(err)
	}
	for name := range stays {
		if err := os.WriteFile(data+"/pg_wal/"+name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	command := strings.ReplaceAll(strayTimelines{current: 9, newest: 11}.formatMove(data+"/pg_wal", data), "sudo ", "")
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, out)
	}
	for name, want := range stays {
		_, gone := os.Stat(data + "/pg_wal/" + name)
		_, notAside := os.Stat(data + ".timeline-11/" + filepath.Base(name))
		if (gone == nil) != want || (notAside != nil) != want {
			t.Errorf("%s: %v, %v", name, gone, notAside)
		}
	}
}

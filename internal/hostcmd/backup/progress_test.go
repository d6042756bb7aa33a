package backup_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestBackupEndsOnlyAtAStandstill(t *testing.T) {
	t.Parallel()
	b := newBackupHost(t)
	b.writeFile("pgbackrest", `#!/bin/sh
echo 'P00   INFO: backup start archive = 000000010000000000000004, lsn = 0/4000028'
echo 'P00   WARN: a warning'
for i in 1 2 3 4 5 6; do
  echo "2026-12-21 08:00:00.000 P01 DETAIL: backup file db1:/data/$i (bundle 1/0, ${blocks}1.5MB, ${i}0.00%) checksum a"
  blocks='bi 8KB/'
  sleep 1
done
cp progress.json seen
kill -STOP $$
`)
	c := b.buildCommand("take-backup", "full")
	c.Env = append(c.Env, gauge.TestVariable+"=5s", "RUNTIME_DIRECTORY="+b.dir)
	out, _ := c.CombinedOutput()
	const want = "P00   WARN: a warning\nERROR: backup to backup1 (files) made no progress for 5s (at 9.4 MB of 16 MB): " +
		"a signal has stopped process"
	if c.ProcessState.ExitCode() != 1 || !strings.HasPrefix(string(out), want) {
		t.Errorf("%v\n%s", c.ProcessState, out)
	}
	if seen := b.readFile("seen"); !strings.Contains(seen, `"Total":15728640`) {
		t.Errorf("published: %s", seen)
	}
}

func TestBackupWaitsForTheCheckpointUntilItIsHeld(t *testing.T) {
	t.Parallel()
	b := newBackupHost(t)
	b.writeFile("pgbackrest", `#!/bin/sh
echo 'P00   INFO: execute backup start: backup begins after the requested immediate checkpoint completes'
sleep 6
echo 'P00   WARN: still there'
kill -STOP $$
`)
	c := b.buildCommand("take-backup", "full")
	c.Env = append(c.Env, gauge.TestVariable+"=4s")
	const want = "still there\nERROR: backup to backup1 (checkpoint) made no progress for 4s: a signal has stopped"
	if out, _ := c.CombinedOutput(); !strings.Contains(string(out), want) {
		t.Errorf("%v\n%s", c.ProcessState, out)
	}
}

func TestStoppedRestoreTestJudgesNothing(t *testing.T) {
	b := newBackupHost(t)
	mockRestoreTest(b, "0")
	unfinished := backup.UnfinishedFile(b.settings.Trial.Report)
	if _, err := os.Stat(unfinished); err == nil {
		t.Error("a test that has passed is marked as unfinished")
	}
	b.writeFile("pg_amcheck", "#!/bin/sh\nkill $PPID\nsleep 60\n")
	if out, _ := b.runHelper("try-backup"); !strings.Contains(out, "it was stopped") {
		t.Error(out)
	}
	if _, err := os.Stat(b.settings.Trial.Folder); err == nil {
		t.Error("its data is left")
	}
	t.Setenv("SERVICE_RESULT", "exit-code")
	if failed := b.metricAfter("trial", "pgrun_backup_trial.prom", "pgrun_backup_verify_failed"); failed != "0" {
		t.Errorf("pgrun_backup_verify_failed is %s", failed)
	}
}

func TestCleanDeletesOnlyUnfinishedRestores(t *testing.T) {
	for path, stays := range map[string]bool{
		"trial/ready": false, "copy/data": false, "copy/ready": true, "backup/x": true,
	} {
		path = filepath.Join(t.TempDir(), path)
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
		_, failure := backup.Clean().Run(t.Context(), []string{filepath.Dir(path)}, helper.Stdio{})
		if _, err := os.Stat(filepath.Dir(path)); (err == nil) != stays {
			t.Errorf("%s: %v, %v", path, err, failure)
		}
	}
}

func TestArchiveEndsAtTheLastSegment(t *testing.T) {
	for name, want := range map[string]int{
		"000000020000000100000005": 7, "0000000300000000000000FF": 7, "00000003.history": 7,
		"000000020000000100000006": 1, "000000010000000200000000": 1,
	} {
		c := exec.CommandContext(t.Context(), os.Args[0], helper.Prefix, "get-wal-until", "000000020000000100000005",
			"/bin/sh", "-c", "exit 7", name, "file")
		if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != want {
			t.Errorf("%s: %v\n%s", name, c.ProcessState, out)
		}
	}
}

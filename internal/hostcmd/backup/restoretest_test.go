package backup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// mockRestoreTest sets up a successful restore test whose last transaction is the given number of seconds old, or
// absent.
func mockRestoreTest(b backupHost, newest string) {
	b.Helper()
	b.writeFile("pgbackrest", fmt.Sprintf(`#!/bin/sh
[ "$1" = info ] && echo '[{"backup": [{"label": "20261221-083639F", "database": {"id": 1, "repo-key": 1},
  "info": {"size": 1}, "timestamp": {"stop": %d}}],
  "db": [{"id": 1, "repo-key": 1, "system-id": 7}],
  "archive": [{"max": "000000010000000000000005", "database": {"id": 1, "repo-key": 1}}]}]'
exit 0
`, time.Now().Unix()-7200))
	b.writeFile("psql", `#!/bin/sh
case "$*" in
*pg_is_in_recovery*) echo f ;;
*pg_last_xact_replay_timestamp*) echo `+newest+` ;;
*pg_walfile_name*) echo 000000010000000000000005 ;;
*datname*) echo app ;;
*prepare.sql*) cat large || true ;;
*count.sql*) cat counted || true ;;
esac
`)
	b.writeFile("runuser", "#!/bin/sh\nshift 3\nexec \"$@\"\n")
	b.writeFile("df", "#!/bin/sh\nprintf 'Avail\\n100000000000\\n'\n")
	for _, program := range []string{"pg_ctl", "pg_amcheck", "pg_controldata"} {
		b.writeFile(program, "#!/bin/sh\n")
	}
	b.mustRun("try-backup")
}

// The metric shows how much data a loss of all database hosts would cost.
func TestAgeOfRestoredData(t *testing.T) {
	b := newBackupHost(t)
	for _, x := range []struct {
		name, newest string
		want         int
	}{
		{"written until 45 s ago", strconv.FormatInt(time.Now().Unix()-45, 10), 45},
		{"nothing written since the backup", "0", 7200},
	} {
		mockRestoreTest(b, x.newest)
		age, err := strconv.Atoi(b.metricAfter("trial", "pgrun_backup_trial.prom", "pgrun_backup_verified_age_seconds"))
		if err != nil || age < x.want || age > x.want+60 {
			t.Errorf("%s: %d, %v", x.name, age, err)
		}
	}
}

// A backup can be valid even though somebody deleted its data beforehand.
func TestRestoreTestComparesRows(t *testing.T) {
	b := newBackupHost(t)
	b.writeFile("counted", "app.public.a\nCOPY 100\napp.public.b\nCOPY 10\napp.public.c\nCOPY 1\n")
	mockRestoreTest(b, "0")
	b.writeFile("counted", "app.public.a\nCOPY 49\napp.public.b\nCOPY 5\n")
	out, err := b.runHelper("try-backup")
	if err != nil || !strings.Contains(out, "app.public.a (100 to 49)") || !strings.Contains(out,
		"app.public.c (1 to no table)") || strings.Contains(out, "app.public.b") {
		t.Errorf("%v\n%s", err, out)
	}
}

// Recently dropped WAL shows up as missing only once later WAL is archived.
func TestRestoreTestAfterWALWasDropped(t *testing.T) {
	b := newBackupHost(t)
	mockRestoreTest(b, "0")
	b.writeFile("pgbackrest", `#!/bin/sh
case $1 in
check) touch checked ;;
info) echo '[{"backup": [{"label": "20261221-083639F", "database": {"id": 1, "repo-key": 1},
  "info": {"size": 1}, "timestamp": {"stop": 1}}], "db": [{"id": 1, "repo-key": 1, "system-id": 7}],
  "archive": [{"max": "00000001000000000000000'$([ -e checked ] && echo 9 || echo 5)'",
    "database": {"id": 1, "repo-key": 1}}]}]' ;;
esac
`)
	if out, err := b.runHelper("try-backup"); err == nil || !strings.Contains(out, "WAL is missing in the archive") {
		t.Errorf("%v\n%s", err, out)
	}
}

const (
	olderBackup = "20261220-010003F"
	newerBackup = "20261221-010003F"
	despite     = "--no-checksum-page-error"
)

// twoBackups is pgBackRest's info for backups that begin in the segments 3 and 5. The newer has page checksum errors.
// The older is sound, damaged, or foreign (from another cluster).
func twoBackups(older string) string {
	const backup = `{"label":%q,"error":%t,"database":{"id":%d,"repo-key":1},"info":{"size":1},"timestamp":{"stop":%[4]d},
		"archive":{"start":"00000001000000000000000%[4]d"},"lsn":{"start":"0/%[4]d000028","stop":"0/%[4]d000100"}}`
	of := 2
	if older == "foreign" {
		of = 1
	}
	return `[{"name":"orders","backup":[` + fmt.Sprintf(backup, olderBackup, older == "damaged", of, 3) + "," +
		fmt.Sprintf(backup, newerBackup, true, 2, 5) + `],
		"archive":[{"id":"17-2","database":{"id":2,"repo-key":1},"max":"000000010000000000000005"}],
		"db":[{"id":1,"repo-key":1,"system-id":7},{"id":2,"repo-key":1,"system-id":8}],
		"repo":[{"key":1,"status":{"code":0}}]}]`
}

func TestRestoreTestOfDamagedBackups(t *testing.T) {
	b := newBackupHost(t)
	mockRestoreTest(b, "0")
	for _, x := range []struct {
		older, version, want string
		copies, fails        bool
	}{
		{"sound", "2.60.0", olderBackup, false, true},
		{"foreign", "2.55.1", newerBackup, false, false},
		{"damaged", "2.45", newerBackup, false, false},
		{"damaged", "2.60.0", newerBackup + " " + despite, false, false},
		{"sound", "2.60.0", newerBackup + " " + despite, true, false},
		{"sound", "2.59.3", newerBackup, true, false},
	} {
		b.writeFile("pgbackrest", `#!/bin/sh
case $1 in
version) echo pgBackRest `+x.version+` ;;
info) echo '`+twoBackups(x.older)+`' ;;
restore) echo "$*" >calls ;;
esac
`)
		var arguments []string
		if x.copies {
			arguments = []string{filepath.Join(b.dir, "copy"), "--set=" + newerBackup}
		}
		out, err := b.runHelper("try-backup", arguments...)
		if (err != nil) != x.fails {
			t.Errorf("%+v: %v\n%s", x, err, out)
		}
		if !strings.Contains(out, newerBackup+" has page checksum errors") ||
			strings.Contains(out, olderBackup+" can be restored, but") != x.fails {
			t.Errorf("%+v: %s", x, out)
		}
		calls, err := os.ReadFile(filepath.Join(b.dir, "calls"))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(calls), "--set="+x.want+" --tablespace-map-all") {
			t.Errorf("%+v: %s", x, calls)
		}
	}
}

// The restore test's command also makes copies. It leaves the server running, and cleans up if it fails.
func TestProgramThatCopies(t *testing.T) {
	b := newBackupHost(t)
	b.writeFile("psql", "#!/bin/sh\necho f\n")
	b.writeFile("df", "#!/bin/sh\nprintf 'Avail\\n100000000000\\n'\n")
	b.writeFile("pg_ctl", "#!/bin/sh\necho \"pg_ctl $*\" >>calls\n")
	b.writeFile("get-wal", "#!/bin/sh\n[ $3 = 000000010000000000000001 ] && head -c 65536 /dev/zero >$4\n")
	b.writeFile("pg_waldump", `#!/bin/sh
echo 'rmgr: Heap len (rec/tot): 1/1, tx: 0, lsn: 0/10028, prev 0/1, desc: INPLACE off: 4'
echo 'rmgr: Transaction len (rec/tot): 1/1, tx: 8, lsn: 0/10090, prev 0/1, desc: COMMIT 2026-12-20 14:06:00.000000 UTC'
`)
	for _, failed := range []int{0, 1} {
		b.writeFile("pgbackrest", `#!/bin/sh
[ "$1" = restore ] && { echo "$*" >>calls; exit `+strconv.Itoa(failed)+`; }
echo '[{"backup": [{"label": "20261220-010003F", "database": {"id": 1, "repo-key": 2}, "info": {"size": 1},
    "archive": {"start": "000000010000000000000001"}},
  {"label": "20261221-010003F", "database": {"id": 1, "repo-key": 1}, "info": {"size": 1}}],
  "db": [{"id": 1, "repo-key": 1, "system-id": 7}, {"id": 1, "repo-key": 2, "system-id": 7}], "archive": []}]'
`)
		b.writeFile("calls", "")
		folder := filepath.Join(b.dir, "copy")
		out, err := b.runHelper("try-backup", folder, "--type=time", "--set=20261220-010003F", "--repo=2",
			"--target=2026-12-20 14:05:00+00", "--target-action=promote")
		_, left := os.Stat(folder)
		if (err != nil) != (failed == 1) || (left != nil) != (failed == 1) {
			t.Errorf("%d: %v, %v\n%s", failed, err, left, out)
		}
		calls, err := os.ReadFile(filepath.Join(b.dir, "calls"))
		if err != nil {
			t.Fatal(err)
		}
		for part, want := range map[string]bool{
			"--pg1-path=" + folder + "/data --type=time --set=20261220-010003F --repo=2 --target=2026-12-20 " +
				"14:05:00+00 --target-action=promote --tablespace-map-all=": true,
			"pg_ctl start": failed == 0, "pg_ctl stop": false, "--repo=1": false,
			"-c recovery_target_inclusive=off -c recovery_target_lsn=0/10028": failed == 0,
		} {
			if strings.Contains(string(calls), part) != want {
				t.Errorf("%d: %q: %t\n%s", failed, part, !want, calls)
			}
		}
	}
}

// The data of a failed restore test is deleted only once its server has stopped.
func TestRestoreTestKeepsTheDataOfARunningServer(t *testing.T) {
	for _, stops := range []bool{true, false} {
		b := newBackupHost(t)
		mockRestoreTest(b, "0")
		b.writeFile("pg_amcheck", "#!/bin/sh\nexit 2\n")
		b.writeFile("pg_ctl", `#!/bin/sh
pid=${2#--pgdata=}/postmaster.pid
case $1 in
start) mkdir -p "${pid%/*}" && touch "$pid" ;;
stop) `+strconv.FormatBool(stops)+` && rm "$pid" ;;
status) test -e "$pid" ;;
esac
`)
		out, err := b.runHelper("try-backup")
		if _, gone := os.Stat(b.settings.Trial.Folder); err == nil || (gone != nil) != stops {
			t.Errorf("the server stops: %t: %v, %v\n%s", stops, err, gone, out)
		}
	}
}

// The files have the format of earlier releases, which the first restore test after an upgrade reads.
func TestRestoreTestKeepsItsFiles(t *testing.T) {
	b := newBackupHost(t)
	b.writeFile("trial.json.rows", `{"app.public.é":"10","app.public.gone":"3"}`)
	b.writeFile("counted", "app.public.\xe9\nCOPY 12\n")
	mockRestoreTest(b, "0")
	const end = `"behind":0,"tables":1,"rows":12,"before":13,"shrunk":["app.public.gone (3 to no table)"]}`
	report, rows := b.readFile("trial.json"), b.readFile("trial.json.rows")
	if !strings.HasSuffix(report, end) || rows != `{"app.public.é":"12"}` {
		t.Errorf("%s\n%s", report, rows)
	}
}

// The data may be hostile: it reaches no other server, and chooses no setting of the sessions.
func TestRestoreTestIsIsolated(t *testing.T) {
	b := newBackupHost(t)
	mockRestoreTest(b, "0")
	b.writeFile("pg_ctl", "#!/bin/sh\necho \"$*\" >>calls\n")
	b.writeFile("pg_amcheck", "#!/bin/sh\necho \"$PGUSER $PGCLIENTENCODING $PGOPTIONS\" >>calls\n")
	b.writeFile("pg_controldata", "#!/bin/sh\necho 'Data page checksum version:           1'\n")
	b.writeFile("pg_checksums", "#!/bin/sh\nexit 1\n")
	if out, err := b.runHelper("try-backup"); err == nil || !strings.Contains(out, "pg_checksums failed") {
		t.Errorf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"-c listen_addresses='' ", "-c max_worker_processes=0", "-c primary_conninfo=''", "-c archive_mode=off",
		"-c max_logical_replication_workers=0", "-c hba_file='" + b.dir + "/trial/pg_hba.conf'",
		"postgres SQL_ASCII -c search_path=pg_catalog", "-c role=none", "-c transaction_timeout=0",
		"-c session_preload_libraries= -c session_replication_role=replica -c lock_timeout=0\n",
	} {
		if !strings.Contains(b.readFile("calls"), want) {
			t.Errorf("no %s in\n%s", want, b.readFile("calls"))
		}
	}
}

func TestRestoreTestFails(t *testing.T) {
	for want, fakes := range map[string]map[string]string{
		"need 1.0 GB, but only 0.5 GB are free": {"df": `printf 'Avail\n  500000000\n'`},
		"there is no backup yet":                {"pgbackrest": "echo '[{}]'"},
		"FATAL\nPostgreSQL exited during":       {"psql": "exit 2", "pg_ctl": `echo FATAL >trial/log; [ "$1" = start ]`},
	} {
		b := newBackupHost(t)
		mockRestoreTest(b, "0")
		before := b.readFile("trial.json")
		for name, text := range fakes {
			b.writeFile(name, "#!/bin/sh\n"+text+"\n")
		}
		if out, err := b.runHelper("try-backup"); err == nil || !strings.Contains(out, want) ||
			b.readFile("trial.json") != before {
			t.Errorf("%s: %v\n%s", want, err, out)
		}
	}
}

func TestCopyDoesNotWaitForARestoreTest(t *testing.T) {
	b := newBackupHost(t)
	lock, err := os.Create(filepath.Join(b.dir, "trial.json.lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	out, err := b.runHelper("try-backup", filepath.Join(b.dir, "copy"), "--type=default")
	if err == nil || !strings.Contains(out, "`systemctl stop pgrun-backup-trial`") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestRestoreTestUsesItsProcesses(t *testing.T) {
	b := newBackupHost(t)
	b.settings.Trial.Processes = 3
	mockRestoreTest(b, "0")
	for _, program := range []string{"pgbackrest", "psql", "pg_ctl", "pg_amcheck"} {
		b.writeFile(program, strings.Replace(b.readFile(program), "\n", "\necho \"$*\" >>calls\n", 1))
	}
	b.writeFile("large", "base/5/1\nbase/5/2\nbase/5/3\nbase/5/4\n")
	b.mustRun("try-backup")
	for _, want := range []string{
		"--process-max=3", "--jobs=3", "sessions=3 --set=session=0", "session=1", "session=2",
	} {
		if strings.Count(b.readFile("calls"), want) != 1 {
			t.Errorf("want %s once in\n%s", want, b.readFile("calls"))
		}
	}
}

func TestChecksumsOmitOnlyCheckedTables(t *testing.T) {
	b := newBackupHost(t)
	mockRestoreTest(b, "0")
	b.writeFile("large", "SET\nbase/5/20\n../../large\nbase/5/20/../21\n")
	b.writeFile("pg_amcheck", "#!/bin/sh\nmkdir -p trial/data/base/5\ncd trial/data/base/5\ntouch 20 20.1 20_vm 201 21\n")
	b.writeFile("pg_controldata", "#!/bin/sh\necho 'Data page checksum version:           1'\n")
	b.writeFile("pg_checksums", "#!/bin/sh\nLC_ALL=C ls trial/data/base/5 >left\n")
	b.mustRun("try-backup")
	if left := b.readFile("left"); left != "201\n20_vm\n21\n" || b.readFile("large") == "" {
		t.Errorf("left: %q", left)
	}
}

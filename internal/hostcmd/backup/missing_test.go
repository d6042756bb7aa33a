package backup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// mockPgBackRest responds like pgBackRest, from a repository in this directory.
const mockPgBackRest = `#!/bin/sh
while [ "$1" != pgbackrest ]; do shift; done
for last; do :; done
case $2 in
repo-ls) echo "$last" >>listed && cd "$last" && printf '{".":{"type":"path"}' &&
  find . -mindepth 1 -maxdepth 1 -printf ',"%P":{"type":"file","size":%s,"time":%Ts}' && echo '}' ;;
info) cat info ;;
repo-get) cat "$last" ;;
esac
`

// span is a range of WAL without a gap.
type span struct{ timeline, log, first, last int }

func segmentName(timeline, log, number int) string {
	return fmt.Sprintf("%08X%08X%08X", timeline, log, number)
}

// archiveFile puts a file into the repository that arrived some time ago.
func (b backupHost) archiveFile(name, text string, ago time.Duration) {
	b.Helper()
	path := filepath.Join("archive/orders/17-1", name)
	if err := os.MkdirAll(filepath.Dir(filepath.Join(b.dir, path)), 0o700); err != nil {
		b.Fatal(err)
	}
	b.writeFile(path, text)
	if err := os.Chtimes(filepath.Join(b.dir, path), time.Time{}, time.Now().Add(-ago)); err != nil {
		b.Fatal(err)
	}
}

// countMissing returns how many segments are missing since the oldest backup, and since the last.
func (b backupHost) countMissing(has []span, backups ...string) string {
	b.Helper()
	for _, s := range has {
		for number := s.first; number <= s.last; number++ {
			name := segmentName(s.timeline, s.log, number)
			b.archiveFile(name[:16]+"/"+name+"-0a1b2c.zst", "", time.Hour)
		}
	}
	if err := os.MkdirAll(filepath.Join(b.dir, "archive/orders/17-1"), 0o700); err != nil {
		b.Fatal(err)
	}
	b.writeFile("runuser", mockPgBackRest)
	b.writeFile("setpriv", mockPgBackRest)
	b.writeFile("info", `[{"archive":[{"database":{"id":1},"id":"17-1"}],"backup":[`+strings.Join(backups, ",")+`]}]`)
	b.mustRun("tell-missing")
	text, err := os.ReadFile(filepath.Join(b.dir, "pgrun_missing.prom"))
	if err != nil {
		b.Fatal(err)
	}
	var values []string
	for line := range strings.Lines(string(text)) {
		if name, value, found := strings.Cut(line, `{cluster="orders",repository="backup1"} `); found &&
			strings.Contains(name, "_missing_") {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return strings.Join(values, " ")
}

// oldBackup returns a backup that ended long ago, in the segment in which it began.
func oldBackup(timeline, log, number int, lsn string) string {
	name := segmentName(timeline, log, number)
	return fmt.Sprintf(`{"archive":{"start":%q,"stop":%[1]q},"lsn":{"start":%[2]q},
		"database":{"id":1},"timestamp":{"stop":1000000000}}`, name, lsn)
}

func TestMissingWAL(t *testing.T) {
	first := oldBackup(1, 0, 4, "0/4000028")
	justNow := strings.ReplaceAll(first, "1000000000", strconv.FormatInt(time.Now().Unix(), 10))
	for _, x := range []struct {
		name    string
		has     []span
		backups []string
		want    string
	}{
		{"no hole", []span{{1, 0, 4, 10}}, []string{first}, "0 0"},
		{"a hole", []span{{1, 0, 4, 5}, {1, 0, 8, 10}}, []string{first}, "2 2"},
		{"a hole before the last backup", []span{{1, 0, 4, 4}, {1, 0, 6, 10}}, []string{first, oldBackup(1, 0, 8,
			"0/8000028")}, "1 0"},
		{"the first segment of a backup", []span{{1, 0, 5, 10}}, []string{first}, "1 1"},
		{"expired", []span{{1, 0, 1, 1}, {1, 0, 3, 10}}, []string{first}, "0 0"},
		{"the next log", []span{{1, 0, 254, 255}, {1, 1, 0, 2}}, []string{oldBackup(1, 0, 254, "0/FE000028")}, "0 0"},
		{"segments of 1 GB", []span{{1, 0, 2, 3}, {1, 1, 0, 2}}, []string{oldBackup(1, 0, 2, "0/80000028")}, "0 0"},
		{"no backup", []span{{1, 0, 4, 4}, {1, 0, 6, 6}}, nil, ""},
		{"a new cluster", nil, nil, ""},
		{"a first backup that ended during the look", nil, []string{justNow}, ""},
		{"all is lost", nil, []string{first, oldBackup(1, 0, 8, "0/8000028")}, "5 1"},
		{"the newest are lost", []span{{1, 0, 4, 5}}, []string{first, oldBackup(1, 0, 8, "0/8000028")}, "3 1"},
	} {
		t.Run(x.name, func(t *testing.T) {
			b := newBackupHost(t)
			if got := b.countMissing(x.has, x.backups...); got != x.want {
				t.Errorf("%q, want %q", got, x.want)
			}
			since := strings.Fields(x.want + " 0 0")[1]
			if started, _ := os.ReadFile(filepath.Join(b.dir, "started")); strings.Contains(string(started),
				"pgrun-backup@incr") != (since != "0") {
				t.Errorf("%s segments since the last backup: %q", since, started)
			}
		})
	}
}

// Backups do not help if WAL is missing all the time.
func TestMissingWALStartsABackupOnce(t *testing.T) {
	b := newBackupHost(t)
	started := func() bool {
		b.countMissing([]span{{1, 0, 4, 5}, {1, 0, 8, 10}}, oldBackup(1, 0, 4, "0/4000028"))
		return os.Remove(filepath.Join(b.dir, "started")) == nil
	}
	if first, again := started(), started(); !first || again {
		t.Errorf("%t, %t", first, again)
	}
	hoursAgo := time.Now().Add(-7 * time.Hour)
	if err := os.Chtimes(filepath.Join(b.dir, "pgrun_missing.backup"), hoursAgo, hoursAgo); err != nil || !started() {
		t.Errorf("not again later: %v", err)
	}
}

// The second timeline begins in segment 8, which the former leader may not have finished.
func TestMissingWALOfTimelines(t *testing.T) {
	first := oldBackup(1, 0, 4, "0/4000028")
	for _, x := range []struct {
		name    string
		has     []span
		backups []string
		want    string
	}{
		{"no hole", []span{{1, 0, 4, 7}, {2, 0, 8, 10}}, []string{first}, "0 0"},
		{"the former leader went on", []span{{1, 0, 4, 12}, {2, 0, 8, 10}}, []string{first}, "0 0"},
		{"the former leader had not archived all", []span{{1, 0, 4, 5}, {2, 0, 8, 10}}, []string{first}, "2 2"},
		{"the former timeline has another segment 9", []span{{1, 0, 4, 12}, {2, 0, 8, 8}, {2, 0, 10, 10}},
			[]string{first}, "1 1"},
		{"a backup of what a restore gave up", []span{{1, 0, 9, 12}, {2, 0, 14, 15}}, []string{oldBackup(1, 0, 11,
			"0/B000028"), oldBackup(2, 0, 14, "0/E000028")}, "0 0"},
	} {
		t.Run(x.name, func(t *testing.T) {
			b := newBackupHost(t)
			b.archiveFile("00000002.history", "1\t0/8000060\tno recovery target specified\n", time.Hour)
			b.archiveFile("0000000100000000/000000010000000000000008.partial-0a1b2c.zst", "", time.Hour)
			if got := b.countMissing(x.has, x.backups...); got != x.want {
				t.Errorf("%q, want %q", got, x.want)
			}
		})
	}
}

// Without its history file, only the newest timeline is checked. If no backup is on it, a restore cannot find it, and
// the check fails.
func TestMissingHistory(t *testing.T) {
	b := newBackupHost(t)
	has := []span{{1, 0, 4, 5}, {2, 0, 8, 8}, {2, 0, 10, 10}}
	if got := b.countMissing(has, oldBackup(1, 0, 4, "0/4000028"), oldBackup(2, 0, 8, "0/8000028")); got != "1 1" {
		t.Errorf("%q", got)
	}
	b.writeFile("info", `[{"archive":[{"database":{"id":1},"id":"17-1"}],"backup":[`+oldBackup(1, 0, 4, "0/4000028")+`]}]`)
	if out, err := b.runHelper("tell-missing"); err == nil || !strings.Contains(out, "00000002.history is missing") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The time of the last successful check is kept. Until there is one, the time of the first attempt counts.
func TestFailedCheck(t *testing.T) {
	const checked = `pgrun_backup_wal_looked_timestamp_seconds{cluster="orders",repository="backup1"} `
	b, began := newBackupHost(t), time.Now().Unix()
	tells := func() (seconds int64) {
		text, err := os.ReadFile(filepath.Join(b.dir, "pgrun_missing.prom"))
		_, value, _ := strings.Cut(string(text), checked)
		if _, scan := fmt.Sscan(value, &seconds); err != nil || scan != nil {
			t.Fatalf("%v, %v\n%s", err, scan, text)
		}
		return seconds
	}
	b.writeFile("runuser", "#!/bin/sh\nkill -9 $PPID\n") // like the OOM killer
	if out, err := b.runHelper("tell-missing"); err == nil || tells() < began {
		t.Errorf("the first look: %v, %d\n%s", err, tells(), out)
	}
	b.writeFile("pgrun_missing.prom", checked+"1234567890\n")
	b.writeFile("runuser", "#!/bin/sh\nexit 1\n")
	if out, err := b.runHelper("tell-missing"); err == nil || tells() != 1234567890 {
		t.Errorf("a later look: %v, %d\n%s", err, tells(), out)
	}
	if b.countMissing([]span{{1, 0, 4, 5}}, oldBackup(1, 0, 4, "0/4000028")); tells() < began {
		t.Errorf("a look that succeeds: %d", tells())
	}
}

// A segment may arrive after the next one.
func TestWALOnItsWay(t *testing.T) {
	b := newBackupHost(t)
	b.archiveFile("0000000100000000/000000010000000000000006-0a1b2c.zst", "", time.Minute)
	if got := b.countMissing([]span{{1, 0, 4, 4}}, oldBackup(1, 0, 4, "0/4000028")); got != "0 0" {
		t.Error(got)
	}
}

// The clock of a repository may have been wrong for a while.
func TestWALOfTheFuture(t *testing.T) {
	b := newBackupHost(t)
	b.archiveFile("0000000100000000/000000010000000000000006-0a1b2c.zst", "", -24*time.Hour)
	if got := b.countMissing([]span{{1, 0, 4, 4}}, oldBackup(1, 0, 4, "0/4000028")); got != "1 1" {
		t.Error(got)
	}
}

// pgBackRest exits with 0, and reports in its output that it could not read the repository.
func TestUnreadableRepository(t *testing.T) {
	b := newBackupHost(t)
	b.countMissing(nil)
	b.writeFile("info", `[{"archive":[],"backup":[],
		"repo":[{"key":1,"status":{"code":99,"message":"[FileMissingError] no archive.info"}}],
		"status":{"code":99,"message":"other"}}]`)
	if out, err := b.runHelper("tell-missing"); err == nil || !strings.Contains(out,
		"backup1: [FileMissingError] no archive.info") {
		t.Errorf("%v\n%s", err, out)
	}
}

// Without backup hosts, the leader runs the check. A former leader's metrics are removed.
func TestMissingWALOfFormerLeader(t *testing.T) {
	b := newBackupHost(t)
	b.settings.Socket, b.settings.Port = "/run/postgresql", 5432
	for recovery, stays := range map[string]bool{"f": true, "t": false} {
		b.writeFile("pgrun_missing.prom", "")
		b.writeFile("runuser", `#!/bin/sh
case "$*" in
"-u postgres -- psql -XAtw -d dbname='postgres' -h /run/postgresql -p 5432 "*) echo `+recovery+` ;;
*) echo '[{}]' ;;
esac
`)
		b.mustRun("tell-missing")
		if _, err := os.Stat(filepath.Join(b.dir, "pgrun_missing.prom")); os.IsNotExist(err) == stays {
			t.Errorf("in recovery: %s: %v", recovery, err)
		}
	}
}

// Without a schedule, backups are left to the operator.
func TestMissingWALWithoutSchedule(t *testing.T) {
	b := newBackupHost(t)
	b.settings.CatchUp = ""
	got := b.countMissing([]span{{1, 0, 4, 5}, {1, 0, 8, 10}}, oldBackup(1, 0, 4, "0/4000028"))
	if started := b.readFile("started"); got != "2 2" || started != "" {
		t.Errorf("%q, %q", got, started)
	}
}

// With segments of 1 GB, the archive has 70 complete directories. A replica's index serves it as the leader.
func TestScanRemembersAcrossAChangeOfLeader(t *testing.T) {
	b, first := newBackupHost(t), oldBackup(1, 0, 2, "0/80000028")
	var has []span
	for block := range 70 {
		has = append(has, span{1, block, 0, 3})
	}
	b.writeFile("pgbackrest.conf", "repo1-path="+b.dir+"\n")
	b.countMissing(has, first)
	b.writeFile("wal-index-1", "damaged")
	b.settings.Socket = "/run/postgresql"
	b.writeFile("runuser", "#!/bin/sh\ncase $* in *psql*) echo t ;; *) cat info ;; esac\n")
	if b.mustRun("tell-missing"); b.readFile("pgrun_missing.prom") != "" {
		t.Error("a replica has metrics")
	}
	b.settings.Socket = ""
	b.writeFile("listed", "")
	if got, listed := b.countMissing(nil, first), strings.Count(b.readFile("listed"), "/0000"); got != "0 0" ||
		listed != 64 {
		t.Errorf("%q after %d directories", got, listed)
	}
}

package replica

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// host has fake programs, which run in its directory. The leader left timeline 1 in segment 5, and is in segment 7.
type host struct {
	*testing.T
	*Copy
	log strings.Builder
}

const history = "1\t0/5000100\tno recovery target specified\n"

func newHost(t *testing.T) *host {
	h, dir := &host{T: t}, t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir+"/bin:"+os.Getenv("PATH"))
	h.Copy = New([]string{"--datadir=" + dir + "/data", "--connstring=host=db1"}, &h.log)
	h.notes, h.pause, h.minWait = dir+"/", time.Millisecond, time.Minute
	h.fake("psql", `case $* in
*IDENTIFY*) printf '77|2|0/7000028|\n16MB\n';;
*HISTORY*) echo '00000002.history|`+history+`';;
*) printf "0/2000028|1\n16400|$PWD/space|100000\n||200000\nn"; exec sleep 0.01;; esac`)
	h.fake("pgbackrest", `case $1 in info) cat info;; repo-ls) cat archive;;
*) echo "$*" >>calls; exec restore "$@";; esac`)
	h.fake("restore", "")
	h.fake("pg_receivewal", "")
	h.fake("pg_basebackup", `echo "$*" >>calls`)
	h.fake("df", "echo head; echo 1000000000 $(cat free) /disk")
	h.write("free", "900000000")
	h.write("data/pg_wal/x", "")
	h.putBackups(backup("old", 1, 2), backup("new", 1, 3))
	h.putArchive("12", "13", "14", "15", "25", "26")
	return h
}

func (h *host) write(file, text string) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o700)); err != nil {
		h.Fatal(err)
	}
}

func (h *host) fake(program, script string) { h.write("bin/"+program, "#!/bin/sh\n"+script+"\n") }

func read(file string) string {
	text, _ := os.ReadFile(file)
	return string(text)
}

func backup(label string, timeline, segment int) string {
	return fmt.Sprintf(`{"label":%q,"error":false,"database":{"id":1,"repo-key":1},"timestamp":{"stop":%d},
"lsn":{"start":"0/%[2]d000028","stop":"0/%[2]d000200"},"archive":{"start":"%08[3]d%016[2]d","stop":"%08[3]d%016[2]d"}}`,
		label, segment, timeline)
}

func (h *host) putBackups(backups ...string) {
	h.write("info", `[{"db":[{"id":1,"repo-key":1,"system-id":77}],"repo":[{"key":1}],
"archive":[{"id":"17-1","database":{"id":1,"repo-key":1}}],"backup":[`+strings.Join(backups, ",")+`]}]`)
}

// putArchive takes a digit each for a segment's timeline and number.
func (h *host) putArchive(segments ...string) {
	var list strings.Builder
	for _, s := range segments {
		fmt.Fprintf(&list, "%08s%016s-abc.zst\n", s[:1], s[1:])
	}
	h.write("archive", list.String())
}

// restore uses a repository that is away for as many looks as the file "away" has bytes.
func (h *host) restore() error {
	return h.FromBackup(h.Context(), "orders", []Repository{{1, func() bool {
		away := read("away")
		h.write("away", away[min(1, len(away)):])
		return away == ""
	}}})
}

func (h *host) want(text string, parts ...string) {
	h.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			h.Errorf("%q lacks %q\n%s", text, part, &h.log)
		}
	}
}

func TestChoiceOfTheBackup(t *testing.T) {
	damaged := strings.Replace(backup("bad", 1, 4), "false", "true", 1)
	for name, c := range map[string]struct {
		arrange     func(*host)
		set, reason string
	}{
		"an earlier timeline": {func(*host) {}, "new", ""},
		"the same timeline":   {func(h *host) { h.putBackups(backup("same", 2, 6)) }, "same", ""},
		"past the switch":     {func(h *host) { h.putBackups(backup("old", 1, 2), backup("late", 1, 6)) }, "old", ""},
		"across the switch":   {func(h *host) { h.putBackups(backup("late", 1, 5)) }, "", "not in the leader's history"},
		"a namesake timeline": {func(h *host) { h.putBackups(backup("twin", 2, 3)) }, "", "not in the leader's history"},
		"one is damaged":      {func(h *host) { h.putBackups(backup("old", 1, 2), damaged) }, "old", ""},
		"all are damaged":     {func(h *host) { h.putBackups(damaged) }, "", "wrong checksums"},
		"none":                {func(h *host) { h.putBackups() }, "", "no backup yet"},
		"unreachable":         {func(h *host) { h.write("away", "x") }, "", "repository 1 cannot be read"},
		"a gap":               {func(h *host) { h.putArchive("13", "14", "15", "26") }, "", "000000020000000000000005"},
		"a backlog":           {func(h *host) { h.putArchive("13") }, "new", ""},
		"a stray timeline":    {func(h *host) { h.write("archive", "00000003.history") }, "", "follow timeline 3"},
		"another cluster": {
			func(h *host) { h.write("info", strings.Replace(read("info"), "77", "78", 1)) }, "", "another cluster",
		},
		"a dropped end": {
			func(h *host) { h.putArchive("13"); h.fake("pg_receivewal", "exit 1") }, "", "000000010000000000000004",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.WAL = "/mnt/wal"
			c.arrange(h)
			if err := h.restore(); (err == nil) != (c.set != "") || fileExists("calls") != (c.set != "") {
				t.Fatalf("%v; %s", err, read("calls"))
			}
			if h.want(read(reasonNote), c.reason); c.set == "" {
				return
			}
			h.want(read("calls"), "--repo=1 --set="+c.set+" --type=standby --delta", "--link-map=pg_wal=/mnt/wal")
			if got := read("data/pg_wal/00000002.history"); got != history {
				t.Errorf("the history is %q", got)
			}
		})
	}
}

func TestFailuresOfARestore(t *testing.T) {
	const untilFifth = "n=$(wc -l <calls); [ $n = 5 ] && exit; "
	for name, c := range map[string]struct {
		script         string
		attempts       int
		logged, reason string
	}{
		"the repository returns":    {untilFifth + "echo xx >away; exit 49", 5, LogWaits + "repository 1 cannot be", ""},
		"the repository stays away": {"rm info; exit 49", 1, LogWaits, "repository 1 cannot be read"},
		"each attempt gets further": {untilFifth + "yes 'P01 DETAIL: restore file x' | head -$n; exit 1", 5, "", ""},
		"one backup is broken":      {"case $* in *=new*) exit 1; esac", 3, "from the backup old", ""},
		"all are broken":            {"echo 'P00 ERROR: [026]: bad sum'; exit 26", 4, "", "[026]: bad sum"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			if h.fake("restore", c.script); c.reason != "" {
				h.minWait = 2 * time.Second
				h.pause = h.minWait
			}
			if err := h.restore(); (err == nil) != (c.reason == "") || strings.Count(read("calls"), "\n") != c.attempts {
				t.Errorf("%v\n%s", err, read("calls"))
			}
			h.want(h.log.String(), c.logged)
			h.want(read(reasonNote), c.reason)
		})
	}
}

// growDiskAt makes room once df has run that often.
func (h *host) growDiskAt(calls, before int) {
	h.fake("df", fmt.Sprintf("echo head | tee -a dfs; [ $(wc -l <dfs) -lt %d ] && f=%d; echo 100 ${f:-900000000} /disk",
		calls, before))
}

func TestAFullDiskKeepsTheFiles(t *testing.T) {
	for _, canStart := range []bool{false, true} {
		h := newHost(t)
		h.write("data/base/5/1", "12345")
		h.write("data/base/5/2", "12345")
		if canStart {
			h.write("data/global/pg_control", "")
		}
		h.growDiskAt(6, 0)
		h.fake("restore", "[ -e dfs ] && exit; echo 'P00 ERROR: [039]: client state'; exit 39")
		if err := h.restore(); err != nil {
			t.Fatal(err)
		}
		h.want(h.log.String(), LogWaits+"the restore of the backup has filled the disk /disk", "by delta")
		if fileExists("data/base/5/1") != canStart || !fileExists("data/base/5/2") {
			t.Errorf("with pg_control %t, it has deleted the wrong files", canStart)
		}
	}
}

func TestOnlyAStalePidFileIsDeleted(t *testing.T) {
	for pid, isKept := range map[int]bool{os.Getpid(): true, -os.Getpid(): true, 1 << 30: false} {
		h := newHost(t)
		h.write("data/postmaster.pid", fmt.Sprintln(pid))
		if (&restore{Copy: h.Copy}).prepareDelta(); fileExists("data/postmaster.pid") != isKept {
			t.Errorf("%d: want kept %t", pid, isKept)
		}
	}
}

func TestCopyOfAServer(t *testing.T) {
	h := newHost(t)
	h.maxRate, h.WAL = "2048", "/mnt/wal"
	h.write(reasonNote, "there is no backup yet")
	h.growDiskAt(4, 250e6) // enough for each directory, but not for all
	h.fake("pg_basebackup", `echo "$* $(cat size)" >>calls; case $* in *zstd*) echo no ZSTD; exit 1; esac`)
	if err := h.FromServer(t.Context(), "./bin"); err != nil {
		t.Fatal(err)
	}
	h.want(h.log.String(), LogWaits+"it needs 341 MB on the disk /disk, which has 250 MB free")
	h.want(read("calls"), "--compress=server-zstd:1", "db1 --waldir=/mnt/wal --max-rate=2048 300000")
	h.want(read(wayNote), "lacks zstd", "because there is no backup yet")
}

func TestAFailedCopyDeletesOnlyItsOwnTablespaces(t *testing.T) {
	h := newHost(t)
	h.write("space/PG_16_1/1", "")
	h.fake("pg_basebackup", "mkdir -p space/PG_17_1/5; exit 1")
	if h.FromServer(t.Context(), "./bin") == nil || fileExists("space/PG_17_1") || !fileExists("space/PG_16_1/1") {
		t.Error("it has succeeded, or deleted the wrong directory")
	}
}

func TestATruncatedCopyLogsTheServersError(t *testing.T) {
	const failed = "pg_basebackup: error: backup failed: ERROR: could not open file"
	for again, want := range map[string]string{
		"echo 'WARNING: aborting\n" + failed + "'; exit 1": "\n" + failed,
		"exit 0": "the leader's log has the cause",
	} {
		h := newHost(t)
		h.fake("pg_basebackup", "case $* in *blackhole*) "+again+"; esac\n"+
			"echo pg_basebackup: error: COPY stream ended before last file was finished; exit 1")
		if h.FromServer(t.Context(), "./bin") == nil {
			t.Error("it has succeeded")
		}
		h.want(h.log.String(), want)
	}
}

package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// severalRepositories has a pgBackRest that records its calls, and fails for a repository that is down.
func severalRepositories(t *testing.T) *server {
	s := newServer(t, 2)
	s.fakeProgram("pgbackrest", `name=${1#*push-}; name=${name%.conf}
[ ! -e $name.down ] || exit 1
out=${4#*=}/archive/orders/out
mkdir -p "$out"
ls pg_wal/archive_status | while read -r ready; do
	ok=${ready%.ready}.ok
	[ -e "$out/$ok" ] || echo "$name $ready" >> archived
	touch "$out/$ok"
done`)
	return s
}

// pushSegment archives a segment, and returns whether PostgreSQL may remove it, and how many came to which repository.
func (s *server) pushSegment(file string) (done bool, archived string) {
	s.Helper()
	s.writeFile("archived", "")
	out, code := s.runHelper("push-all", file)
	s.Logf("%d %s", code, out)
	for _, name := range []string{"backup1", "backup2"} {
		if n := strings.Count(s.readFile("archived"), name); n > 0 {
			archived += fmt.Sprintf("%s:%d ", name, n)
		}
	}
	return code == 0, strings.TrimSpace(archived)
}

func (s *server) expectPush(what string, done bool, archived string) {
	s.Helper()
	if gotDone, got := s.pushSegment(fmt.Sprintf("pg_wal/%024d", 1)); gotDone != done || got != archived {
		s.Errorf("%s: %t, %q; want %t, %q", what, gotDone, got, done, archived)
	}
}

// expectLogged looks for a line that tell-dropped understands.
func (s *server) expectLogged(end string) {
	s.Helper()
	text := s.readFile("orders-push-all.log")
	if !strings.Contains(text, ".000 P00   WARN: dropped WAL file 'pg_wal/000000000000000000000001' "+end+"\n") {
		s.Error(text)
	}
}

func TestSeveralRepositories(t *testing.T) {
	s := severalRepositories(t)
	fails := func(name string, tried time.Duration) {
		if err := os.Chtimes(s.Locks+"/failing-"+name, time.Now().Add(-tried), time.Now().Add(-10*time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	another := func(number int) {
		s.writeFile(fmt.Sprintf("pg_wal/archive_status/%024d.ready", number), "")
		s.writeFile(fmt.Sprintf("pg_wal/%024d", number), "")
	}
	s.queueSegments(3)
	s.expectPush("both answer", true, "backup1:3 backup2:3")
	s.writeFile("backup2.down", "")
	s.queueSegments(3)
	s.expectPush("one is gone", false, "backup1:3")
	another(4)
	s.expectPush("the next segment", false, "backup1:1")
	s.writeFile("postmaster.pid", "1\n/data\n\n\n\n\n\nstopping\n")
	another(5)
	s.expectPush("the server stops, and its last segment must be somewhere", false, "backup1:1")
	s.expectLogged("for backup2: this server stops")
	s.writeFile("postmaster.pid", "1\n/data\n\n\n\n\n\nready\n")
	s.queueSegments(3)
	if done, archived := s.pushSegment(s.dir + "/pg_wal/" + segmentName(0, 0, 1)); done || archived != "backup1:3" {
		t.Errorf("Patroni archives for a former leader: %t, %q", done, archived)
	}

	s.queueSegments(6)
	s.expectPush("too much waits, since a moment", false, "backup1:6")
	fails("backup2", 9*time.Minute)
	s.expectPush("too much waits, and the last failure was long ago", false, "")
	fails("backup2", 2*time.Minute)
	s.expectPush("too much waits for minutes", true, "")
	s.expectLogged("for backup2: too much waits")
	_ = os.Remove(filepath.Join(s.dir, "backup2.down"))
	s.expectPush("it answers again, and was asked a moment ago", true, "")
	s.queueSegments(3)
	s.expectPush("little waits", true, "backup1:3 backup2:3")
	if _, err := os.Stat(s.Locks + "/failing-backup2"); err == nil {
		t.Error("it still counts as gone")
	}

	s.writeFile("backup1.down", "")
	s.writeFile("backup2.down", "")
	s.queueSegments(6)
	s.expectPush("both are gone", false, "")
	fails("backup1", 2*time.Minute)
	s.expectPush("one of them for minutes", false, "")
	fails("backup1", 2*time.Minute)
	fails("backup2", 2*time.Minute)
	s.expectPush("both for minutes", true, "")
	s.queueSegments(9)
	_ = os.Remove(s.Locks + "/failing-backup2")
	s.expectPush("the disk is in danger", true, "")
	if done, _ := s.pushSegment(s.dir + "/pg_wal/" + segmentName(0, 0, 1)); done {
		t.Error("what only a former leader has counts as archived")
	}
	s.queueSegments(1)
	s.Setenv("WAL_DISK_FULL", "1")
	s.expectPush("the disk is nearly full", true, "")
	s.writeFile("run/orders.stop", "")
	s.expectPush("stopped by hand", false, "")
}

func TestAServerThatStopsTriesEachRepositoryOnce(t *testing.T) {
	s := newServer(t, 2)
	s.fakeProgram("pgbackrest", "case $1 in *backup2*) echo >>tries; exit 104 ;; esac")
	s.writeFile("postmaster.pid", "1\n/data\n\n\n\n\n\nstopping\n")
	s.queueSegments(1)
	for range 3 {
		s.expectPush("one is full", false, "")
	}
	if got := len(s.readFile("tries")); got != 1 {
		t.Errorf("%d tries", got)
	}
}

func TestArchiveCommandWithSeveralRepositories(t *testing.T) {
	s := newServer(t, 2)
	s.queueSegments(1)
	s.writeFile("global/pg_control", "\x07\x00\x00\x00\x00\x00\x00\x00")
	s.fakeProgram("df", "echo 'Avail blocks'; echo $((150 << 20)) $((10000 << 20))")
	s.fakeProgram("pgbackrest", `case $1 in *backup2*) echo "$@"; exit 104 ;; esac`)
	file := "pg_wal/" + segmentName(0, 0, 1)
	for overdue, want := range map[int64]struct{ code, wait int }{600: {1, 30}, -1: {0, 2}} {
		s.Overdue = overdue
		asked := fmt.Sprintf("--config=/etc/pgbackrest/push-backup2.conf --stanza=orders --archive-timeout=%d "+
			"--spool-path=%s/archive/orders/backup2/7 archive-push %s\n", want.wait, s.Spool, file)
		if out, code := s.runHelper("wal", "push", file); code != want.code || !strings.HasPrefix(out, asked) {
			t.Errorf("the disk is full, and WAL may wait %d s: %d, %s", overdue, code, out)
		}
	}
}

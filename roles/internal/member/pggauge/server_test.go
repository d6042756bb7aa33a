package pggauge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/fake"
)

const segmentBytes = 16 << 20

type host struct {
	*fake.Host

	t      *testing.T
	server *Server
}

func newHost(t *testing.T) host {
	h := host{fake.New(), t, NewServer("/bin", "/data")}
	h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	h.Put("/proc/uptime", "110.00 1.00\n")
	h.Put("/data/pg_wal/archive_status/"+nameSegment(1)+".done", "")
	h.Say("Database system identifier: 1\nDatabase cluster state: in crash recovery\n"+
		"Latest checkpoint's REDO location: 0/2000028\nBytes per WAL segment: 16777216\n", "/bin/pg_controldata")
	return h
}

func nameSegment(n int) string { return fmt.Sprintf("0000000100000000%08X", n) }

func (h host) putProcess(pid, parent int, name, state string, args ...string) {
	h.Put(fmt.Sprintf("/proc/%d/stat", pid),
		fmt.Sprintf("%d (%s) %s %d %s10000 0", pid, name, state, parent, strings.Repeat("0 ", 17)))
	h.Put(fmt.Sprintf("/proc/%d/cmdline", pid), strings.Join(args, "\x00")+"\x00")
}

func (h host) putIO(pid, read, written int) {
	h.Put(fmt.Sprintf("/proc/%d/task/%[1]d/io", pid), fmt.Sprintf("rchar: %d\nwchar: %d\n", read, written))
}

func (h host) putPostmaster(status string) {
	h.putProcess(10, 1, "postgres", "S", "/bin/postgres", "-D", "/data")
	h.Put("/data/postmaster.pid", "10\n/data\n0\n5432\n/run\n*\n1 1\n"+status+"\n")
}

func (h host) readWork() Work {
	h.t.Helper()
	work, err := h.server.ReadWork(h.t.Context(), h)
	if err != nil {
		h.t.Fatal(err)
	}
	return work
}

func TestSingleUserRecovery(t *testing.T) {
	h := newHost(t)
	h.Put("/data/postmaster.pid", "9\n")
	if work := h.readWork(); work.Kind != Idle {
		t.Errorf("a stale postmaster.pid gives %+v", work)
	}
	h.putProcess(10, 1, "postgres", "T", "/bin/postgres", "--single", "-D", "/data")
	h.PutLink("/proc/10/fd/5", "/data/pg_wal/"+nameSegment(4))
	for n, written := range map[int]int64{4: 40, 5: 50, 6: 60, 7: 10} { // the last one is recycled
		h.PutBack("/data/pg_wal/"+nameSegment(n), "", time.Unix(written, 0))
	}
	work := h.readWork()
	if work.What != "crash recovery" || work.Done != 2*segmentBytes || work.Total != 5*segmentBytes ||
		time.Since(work.Began) < 10*time.Second || work.Began.IsZero() {
		t.Errorf("got %+v", work)
	}
	if cause := h.server.ExplainStandstill(t.Context(), h); !strings.Contains(cause, "kill -CONT 10") {
		t.Errorf("the cause is %q", cause)
	}
}

func TestRecoveryPulse(t *testing.T) {
	h := newHost(t)
	h.putPostmaster("starting")
	h.Put("/data/standby.signal", "")
	h.putProcess(11, 10, "postgres", "S", "postgres: orders: startup waiting for "+nameSegment(3))
	first := h.readWork()
	h.putIO(11, 50<<20, 100<<10)
	h.PutLink("/proc/11/fd/5", "/data/pg_wal/"+nameSegment(3))
	if work := h.readWork(); work.Done != segmentBytes || work.Pulse != first.Pulse {
		t.Errorf("a server that waits for WAL went from %+v to %+v", first, work)
	}
	h.PutLink("/proc/11/fd/6", "/data/base/5/16384.7")
	if h.readWork().Pulse == first.Pulse {
		t.Error("the fsync of another file gives no pulse")
	}
	h.putPostmaster("ready   ")
	if work := h.readWork(); work.Kind != Idle {
		t.Errorf("a running replica gives %+v", work)
	}
}

func TestPrefetchGivesAPulseOnce(t *testing.T) {
	h := newHost(t)
	h.putPostmaster("starting")
	h.putProcess(11, 10, "postgres", "S", "postgres: orders: startup waiting for "+nameSegment(3))
	h.putProcess(12, 11, "sh", "S", "sh")
	h.putProcess(13, 1, "pgbackrest", "S", "pgbackrest", "archive-get:local")
	for i, megabytes := range []int{1, 16, 1, 16} {
		before := h.readWork().Pulse
		h.putIO(13, 0, megabytes<<20)
		if hasMoved := h.readWork().Pulse != before; hasMoved != (i < 2) {
			t.Errorf("reading %d has moved: %t", i, hasMoved)
		}
	}
	h.putProcess(11, 10, "postgres", "T", "postgres: orders: startup waiting for "+nameSegment(3))
	before := h.readWork().Pulse
	h.putIO(13, 0, 64<<20)
	if h.readWork().Pulse != before {
		t.Error("a stopped recovery has moved")
	}
}

func TestShutdown(t *testing.T) {
	h := newHost(t)
	h.putPostmaster("stopping")
	h.putProcess(11, 10, "postgres", "D", "postgres: orders: checkpointer performing shutdown checkpoint")
	h.putProcess(12, 10, "postgres", "S", "postgres: orders: archiver ")
	h.Put("/data/pg_wal/archive_status/"+nameSegment(2)+".ready", "")
	h.Put("/data/pg_wal/archive_status/"+nameSegment(2)+".00000028.backup.ready", "")
	h.putIO(11, 0, 1000)
	h.readWork()
	h.putIO(11, 0, 9000)
	if work := h.readWork(); work.Kind != Shutdown || work.Done != 8000 {
		t.Errorf("the checkpoint gives %+v", work)
	}
	h.putProcess(11, 10, "postgres", "S", "postgres: orders: checkpointer ")
	if work := h.readWork(); !work.IsBacklog || work.Done != 2*segmentBytes || work.Left() != segmentBytes {
		t.Errorf("the archiver gives %+v", work)
	}
}

func TestBaseBackupIgnoresItsWALStream(t *testing.T) {
	h := newHost(t)
	h.putProcess(9, 1, "pg_basebackup", "S", "pg_basebackup", "--pgdata=/data")
	h.putProcess(10, 9, "pg_basebackup", "S", "pg_basebackup", "--pgdata=/data")
	h.putIO(9, 0, 5000)
	first := h.readWork()
	h.putIO(10, 0, 50<<20)
	if work := h.readWork(); work.Kind != Copy || work.Done != 5000 || work.Pulse != first.Pulse {
		t.Errorf("went from %+v to %+v", first, work)
	}
}

func TestCopyOfABackup(t *testing.T) {
	h := newHost(t)
	h.putProcess(9, 1, "pgbackrest", "S", "pgbackrest", "restore", "--pg1-path=/data.restored")
	if work := h.readWork(); work.Kind != Idle {
		t.Errorf("a restore to another directory gives %+v", work)
	}
	h.putProcess(9, 1, "pgbackrest", "S", "pgbackrest", "restore", "--delta")
	h.putProcess(10, 9, "pgbackrest", "S", "pgbackrest", "restore:local")
	h.Say("300\t/data\n", "du")
	h.Put("/data/backup.manifest", `a={"repo-size":1,"size":400,"timestamp":1}`+"\n"+`b={"size":600}`+
		"\nbackrest-checksum=1\n")
	first := h.readWork()
	h.putIO(10, 50<<20, 0) // checksums of files that are there
	if work := h.readWork(); work.Done != 300 || work.Total != 1000 || work.Pulse == first.Pulse {
		t.Errorf("went from %+v to %+v", first, work)
	}
}

func TestReplayOf(t *testing.T) {
	s := rest.Snapshot{Nodes: map[string]rest.Node{
		"db1": {WAL: rest.Positions{Location: 900}}, "db2": {WAL: rest.Positions{Received: 800, Replayed: 100}},
	}}
	if reading, _ := ReplayOf(s, "db2"); reading.Left() != 700 {
		t.Errorf("without a leader: %+v", reading)
	}
	s.Clusters = map[string]rest.Cluster{"db2": {Members: []rest.Member{{Name: "db1", Role: "leader"}}}}
	if reading, _ := ReplayOf(s, "db2"); reading.Left() != 800 {
		t.Errorf("with a leader: %+v", reading)
	}
	if _, isKnown := ReplayOf(s, "db1"); isKnown {
		t.Error("the primary replays")
	}
}

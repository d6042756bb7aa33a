package archive

import (
	"os"
	"strings"
	"testing"
	"time"
)

// PostgreSQL tries six times before it stops. With a full repository, a switchover kept clients from writing for two
// minutes.
func TestAServerThatStopsTriesOnce(t *testing.T) {
	s := newServer(t, 1)
	s.fakeProgram("pgbackrest", "echo >>tries; [ -e room ] || exit 104")
	for _, x := range []struct {
		name, state string
		room        bool
		tries       int
	}{
		{"it runs", "ready", false, 3},
		{"it stops", "stopping", false, 1},
		{"it stops again, and the repository has room by now", "stopping", true, 3},
		{"it runs again", "ready", true, 3},
	} {
		earlier := time.Now().Add(-time.Minute)
		_ = os.Chtimes(s.Locks+"-failed", earlier, earlier) // if it is there
		s.writeFile("postmaster.pid", "1\n/data\n\n\n\n\n\n"+x.state+"\n")
		s.writeFile("tries", "")
		if x.room {
			s.writeFile("room", "")
		}
		for range 3 {
			if out, code := s.runHelper("wal", "push", "pg_wal/"+segmentName(1, 0, 7)); (code == 0) != x.room {
				t.Errorf("%s: %v %s", x.name, code, out)
			}
		}
		if got := len(s.readFile("tries")); got != x.tries {
			t.Errorf("%s: %d tries, want %d", x.name, got, x.tries)
		}
	}
}

func TestAServerThatStopsEndsATryThatHangs(t *testing.T) {
	s := newServer(t, 1)
	s.Longest = 1
	s.fakeProgram("pgbackrest", // sleeps longer than go test waits
		`printf '1\n\n\n\n\n\n\nstopping\n' >postmaster.pid; exec sleep 900`)
	if out, code := s.runHelper("wal", "push", "pg_wal/"+segmentName(1, 0, 7)); code != 1 {
		t.Errorf("%d %s", code, out)
	}
}

func TestAServerThatStopsDoesNotAskARepositoryThatIsGone(t *testing.T) {
	s := newServer(t, 1)
	s.Repositories[0].Port = closedPort(t)
	s.fakeProgram("pgbackrest", "")
	s.writeFile("postmaster.pid", "1\n/data\n\n\n\n\n\nstopping\n")
	if out, code := s.runHelper("wal", "push", "pg_wal/x"); code != 1 ||
		!strings.Contains(out, "does not accept the WAL") {
		t.Errorf("%d %s", code, out)
	}
}

func TestExitCodeOfArchiveCommand(t *testing.T) {
	s := newServer(t, 1)
	for script, want := range map[string]int{"exit 0": 0, "exit 104": 104, "kill -9 $$": 1} {
		s.fakeProgram("pgbackrest", script)
		if out, code := s.runHelper("wal", "push", "pg_wal/x"); code != want {
			t.Errorf("%s: %d %s", script, code, out)
		}
	}
	s.writeFile("bin/pgbackrest", "#!/nowhere\n")
	if out, code := s.runHelper("wal", "push", "pg_wal/x"); code != 1 {
		t.Errorf("pgBackRest cannot be run: %d %s", code, out)
	}
}

// A backup host that is back accepts the queue. Above the limit, pgBackRest would drop all of it.
func TestQueueAfterAnOutage(t *testing.T) {
	s := newServer(t, 1)
	open := s.Repositories[0].Port
	for _, x := range []struct {
		name       string
		segments   int
		free, port string // MiB of 10000
		longer     int64  // seconds for which WAL may be queued
		want       string
	}{
		{"little waits", 2, "900", open, 600, ""},
		{"the host is back", 5, "900", open, 600, "--archive-push-queue-max=128MiB"},
		{"the disk is nearly full", 5, "150", open, 600, ""},
		{"the disk is nearly full, and WAL waits for long", 5, "150", open, -1, "--archive-push-queue-max=1MiB"},
		{"WAL waits for long", 5, "900", open, -1, "--archive-push-queue-max=128MiB"},
		{"the host is gone", 5, "900", closedPort(t), 600, ""},
	} {
		s.queueSegments(x.segments)
		s.Repositories[0].Port, s.Overdue = x.port, x.longer
		s.fakeProgram("df", "echo 'Avail 1B-blocks'; echo $(("+x.free+" << 20)) $((10000 << 20))")
		s.fakeProgram("pgbackrest", "echo \"$@\"\ncase $* in *-timeout*) exit 1; esac")
		out, code := s.runHelper("wal", "push", "pg_wal/000000000000000000000001")
		if code != 0 || strings.Contains(out, "queue-max") != (x.want != "") || !strings.Contains(out, x.want) {
			t.Errorf("%s: %d %s", x.name, code, out)
		}
	}
}

func TestAFullDiskDropsNothingIfTheRepositoryIsBack(t *testing.T) {
	s := newServer(t, 1)
	s.Overdue = -1
	s.queueSegments(1)
	s.fakeProgram("df", "echo 'Avail 1B-blocks'; echo $((150 << 20)) $((10000 << 20))")
	s.fakeProgram("pgbackrest", `echo "$@"`)
	const want = "archive-push --stanza=orders --archive-timeout=15 pg_wal/000000000000000000000001\n"
	if out, code := s.runHelper("wal", "push", "pg_wal/000000000000000000000001"); code != 0 || out != want {
		t.Errorf("%d %s", code, out)
	}
}

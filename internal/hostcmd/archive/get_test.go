package archive

import (
	"os"
	"strings"
	"testing"
)

// WAL is fetched from whichever repository has it.
func TestGetFromSeveralRepositories(t *testing.T) {
	s := newServer(t, 2)
	s.Longest = 3
	for _, x := range []struct{ name, first, second, want string }{
		{"the first has it", "exit 0", "exit 99", "1"},
		{"the second has it", "exit 1", "exit 0", "1 2"},
		{"the first fails", "exit 103", "exit 0", "1 2"},
		{"the first is killed", "kill -9 $$", "exit 0", "1 2"},
		{"none has it", "exit 1", "exit 1", "1 2 failed"},
		{"the first hangs, the second fails", "exec sleep 900", "exit 103", "1 2 failed"},
	} {
		s.writeFile("asked", "")
		s.fakeProgram("pgbackrest", "case $3 in --repo=1) echo 1 >>asked; "+x.first+";; *) echo 2 >>asked; "+x.second+
			"; esac")
		out, code := s.runHelper("wal", "get", "000000010000000000000001", "pg_wal/RECOVERYXLOG")
		got := strings.Join(strings.Fields(s.readFile("asked")), " ") + map[int]string{1: " failed"}[code]
		if got != x.want || code < 0 || code > 1 {
			t.Errorf("%s: %d, %q, want %q\n%s", x.name, code, got, x.want, out)
		}
		for _, silent := range []string{"-silent-1", "-silent-2"} {
			_ = os.Remove(s.Locks + silent)
		}
	}
}

func TestOnlyRewindAsksARepositoryThatHasJustFailed(t *testing.T) {
	s := newServer(t, 1)
	s.fakeProgram("pgbackrest", "echo asked; exit 103")
	for _, x := range [][2]string{{"pg_wal/x", "asked\n"}, {"pg_wal/x", ""}, {"/data/pg_wal/x", "asked\n"}} {
		if out, code := s.runHelper("wal", "get", segmentName(1, 0, 1), x[0]); code != 1 || out != x[1] {
			t.Errorf("%q: %d, %q", x, code, out)
		}
	}
}

func TestGetFromARepositoryWithAName(t *testing.T) {
	s := newServer(t, 1)
	s.Repositories[0].Host = "storage.invalid"
	s.fakeProgram("pgbackrest", "")
	for answer, want := range map[string]int{"127.0.0.1       STREAM storage\n127.0.0.1       DGRAM": 0, "": 1} {
		s.fakeProgram("getent", "echo '"+answer+"'")
		if out, code := s.runHelper("wal", "get", segmentName(1, 0, 1), "/data/pg_wal/x"); code != want {
			t.Errorf("%q: %d %s", answer, code, out)
		}
	}
}

// Only a segment that no repository has ends the recovery normally.
func TestGetWAL(t *testing.T) {
	s := newServer(t, 0)
	s.addSegment(segmentName(1, 0, 2), ".done")
	const files = "000000010000000000000003 pg_wal/RECOVERYXLOG"
	for _, x := range []struct {
		first, second string
		want          int
	}{{"0", "82", 0}, {"1", "0", 0}, {"82", "0", 0}, {"1", "1", 1}, {"82", "1", 255}, {"1", "103", 255}} {
		s.fakeProgram("pgbackrest", `
[ "$*" = "archive-get --stanza=orders $3 --pg1-path=$(pwd -P) --no-archive-async `+files+`" ] || exit 99
case $3 in --repo=1) exit `+x.first+` ;; --repo=3) exit `+x.second+` ;; esac`)
		if out, code := s.runHelper(strings.Fields("get-wal orders 1,3 " + files)...); code != x.want {
			t.Errorf("the repositories answer %s and %s: %d, want %d: %s", x.first, x.second, code, x.want, out)
		}
	}
	s.fakeProgram("pgbackrest", "echo >>tries; kill -9 $$")
	for _, repositories := range []string{"", "1"} {
		if out, code := s.runHelper("get-wal", "orders", repositories, "x", "y"); code != 255 {
			t.Errorf("%q: %d %s", repositories, code, out)
		}
	}
	if got := len(s.readFile("tries")); got != 5 {
		t.Errorf("%d tries", got)
	}
}

func TestReplicaGetsNoDivergedSegment(t *testing.T) {
	s := newServer(t, 1)
	s.fakeProgram("pgbackrest", "")
	s.addSegment(segmentName(2, 0, 9), ".done")
	s.writeFile("pg_wal/00000002.history", "1\t0/50000A0\tx\n")
	s.writeFile("pg_wal/00000003.history", "1\t0/50000A0\tx\n\n2\t0/B0000A0\tx\n")
	for name, want := range map[string]int{
		segmentName(2, 0, 10): 0, segmentName(2, 0, 11): exitMissing, segmentName(2, 0, 12): exitMissing,
		segmentName(3, 0, 11): 0, segmentName(4, 0, 11): 0, "00000002.history": 0,
	} {
		if out, code := s.runHelper("wal", "get", name, "pg_wal/RECOVERYXLOG"); code != want {
			t.Errorf("%s: exit %d, want %d: %s", name, code, want, out)
		}
		if out, code := s.runHelper("wal", "get", name, "/data/pg_wal/"+name); code != 0 {
			t.Errorf("%s for pg_rewind: exit %d: %s", name, code, out)
		}
	}
}

// Each 16 MB of this segment arrive in time, but the whole of it does not.
func TestGetGoesOnWhileALargeSegmentArrives(t *testing.T) {
	for step, want := range map[string]int{"16M": 0, "1M": exitMissing} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, 1)
			s.Longest = 3
			s.fakeProgram("pgbackrest", `for to; do :; done
for i in 1 2 3 4 5 6 7 8 9 10 11 12; do truncate -s +`+step+` "$to"; sleep 0.5; done`)
			if out, code := s.runHelper("wal", "get", segmentName(1, 0, 1), "RECOVERYXLOG"); code != want {
				t.Errorf("exit %d, want %d: %s", code, want, out)
			}
		})
	}
}

func TestDuplicateIsComparedWithASlowCopy(t *testing.T) {
	t.Parallel()
	s, segment := newServer(t, 1), segmentName(2, 0, 11)
	s.Longest = 3
	s.addSegment(segment, ".ready")
	s.writeFile("pg_wal/"+segment, buildSegment("ab0r"))
	s.writeFile("spool/archived", buildSegment("ab00"))
	s.fakeProgram("pgbackrest", `[ $1 = archive-get ] || exit 45
for to; do :; done
for i in 1 2 3 4 5 6 7 8 9 10 11 12; do echo >>"$to"; sleep 0.5; done; cp spool/archived "$to"`)
	if out, code := s.runHelper("wal", "push", "pg_wal/"+segment); code != 0 {
		t.Errorf("exit %d: %s", code, out)
	}
}

// The server asks again for a segment that it could not stream.
func TestSlowGetGoesOnAtTheSecondRequest(t *testing.T) {
	const (
		slow    = `for to; do :; done; for i in 1 2 3 4 5 6 7 8 9 10 11 12; do echo >>"$to"; sleep 0.5; done`
		follows = `[{"Member": "db2", "Role": "Leader"}]`
	)
	for name, x := range map[string]struct {
		members, get, segment string
		want                  int
	}{
		"replica":         {follows, slow, segmentName(1, 0, 1), 0},
		"standby leader":  {`[{"Member": "db1", "Role": "Standby Leader"}]`, slow, segmentName(1, 0, 1), 0},
		"promoted":        {`[{"Member": "db1", "Role": "Leader"}]`, slow, segmentName(1, 0, 1), exitMissing},
		"unknown role":    {"", slow, segmentName(1, 0, 1), exitMissing},
		"hung":            {follows, "exec sleep 6", segmentName(1, 0, 1), exitMissing},
		"another segment": {follows, slow, segmentName(1, 0, 2), exitMissing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, 1)
			s.Longest = 1
			s.fakeProgram("patronictl", "echo '"+x.members+"'")
			s.fakeProgram("pgbackrest", slow)
			if out, code := s.runHelper("wal", "get", segmentName(1, 0, 1), "RECOVERYXLOG"); code != exitMissing {
				t.Fatalf("the first request: exit %d: %s", code, out)
			}
			if err := os.Remove(s.Locks + "-silent-1"); err != nil {
				t.Fatal(err)
			}
			s.Longest = 3
			s.fakeProgram("pgbackrest", x.get)
			if out, code := s.runHelper("wal", "get", x.segment, "RECOVERYXLOG"); code != x.want {
				t.Errorf("exit %d, want %d: %s", code, x.want, out)
			}
		})
	}
}

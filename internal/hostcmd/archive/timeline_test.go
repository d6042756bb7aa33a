package archive

import (
	"fmt"
	"strings"
	"testing"
)

// A server promoted as a second primary would put its timeline into the archive, and no member could start.
func TestStrayTimelineIsNotArchived(t *testing.T) {
	s := newServer(t, 1)
	s.fakeProgram("pgbackrest", "")
	const (
		leads   = `[{"Member": "db1", "Role": "Leader", "TL": 2}, {"Member": "db2", "Role": "Replica", "TL": 1}]`
		follows = `[{"Member": "db1", "Role": "Replica", "TL": 2}, {"Member": "db2", "Role": "Leader", "TL": 1}]`
	)
	for _, x := range []struct {
		members, file string
		archived      bool
	}{
		{leads, "pg_wal/00000002.history", true},
		{follows, "pg_wal/00000002.history", false},
		{follows, "pg_wal/000000010000000000000009", true}, // the last of a former leader
		{"", "pg_wal/00000002.history", false},             // no response, after one that named another leader
		{"", "pg_wal/00000003.history", true},
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Replica", "TL": 2}]`, "pg_wal/00000002.history", true},
		{"", "pg_wal/00000002.history", true}, // etcd does not respond
		{`[{"Member": "db2", "Role": "Standby Leader", "TL": ""}]`, "pg_wal/00000002.history", false},
		{`{"members": []}`, "pg_wal/00000004.history", false},
	} {
		s.fakeProgram("patronictl", "echo '"+x.members+"'")
		if out, code := s.runHelper("wal", "push", x.file); (code == 0) != x.archived {
			t.Errorf("%s, %s: %d %s", x.members, x.file, code, out)
		}
	}
}

// A returning host may have been the leader of an aborted restore. The cluster has reused the number of its timeline.
func TestFormerLeaderArchivesOnlyWhatIsShared(t *testing.T) {
	const second, third = "1\t0/5000000\tx\n", "1\t0/5000000\tx\n2\t0/8000000\tx\n"
	for _, x := range []struct {
		name, own, leaders, file string
		timeline                 int // of the leader
		archived                 string
	}{
		{"its last segments", second, third, segmentName(2, 0, 7), 3, "all"},
		{"the leader is on the first timeline", "", "", segmentName(1, 0, 7), 1, "all"},
		{"the leader restarts", second, third, segmentName(2, 0, 7), 3, "all"},
		{"the same timeline", second, second, segmentName(2, 0, 7), 2, "all"},
		{"another timeline with this number", "1\t0/4000000\tbefore a time\n", second, segmentName(2, 0, 7), 2, ""},
		{"a newer timeline", second, "", segmentName(2, 0, 7), 1, ""},
		{"what both have, beside another timeline", "1\t0/4000000\tbefore a time\n", second, segmentName(1, 0, 3), 2, "one"},
	} {
		s := newServer(t, 1)
		s.fakeProgram("patronictl", fmt.Sprintf(`
if [ -e restarted ]; then timeline=', "TL": %d'; else touch restarted; fi
echo '[{"Member": "db2", "Role": "Leader"'"$timeline"'}]'
`, x.timeline))
		if x.name != "the leader restarts" {
			s.writeFile("restarted", "")
		}
		s.fakeProgram("pgbackrest", `
if [ "$1" = archive-get ]; then for last; do :; done; cp archived "$last"
else [ "$PGBACKREST_ARCHIVE_ASYNC" = n ] && echo one || echo all; fi
`)
		s.writeFile("archived", x.leaders)
		s.writeFile("pg_wal/00000002.history", x.own)
		if x.own == "" {
			s.writeFile("pg_wal/00000002.history", third)
		}
		for _, name := range []string{x.file, segmentName(1, 0, 3)} {
			s.writeFile("pg_wal/archive_status/"+name+".ready", "")
		}
		if x.name == "what both have, beside another timeline" {
			s.writeFile("pg_wal/archive_status/00000002.history.ready", "")
		}
		out, code := s.runHelper("wal", "push", s.dir+"/pg_wal/"+x.file)
		if (code == 0) != (x.archived != "") || !strings.HasPrefix(out, x.archived) {
			t.Errorf("%s: %v %s, want %q", x.name, code, out, x.archived)
		}
	}
}

func TestFormerLeaderNeedsToKnowTheLeadersHistory(t *testing.T) {
	const leader = `[{"Member": "db2", "Role": "Leader", "TL": 2}]`
	for _, x := range []struct {
		name, members, get string
		asked, code        int
	}{
		{"nobody leads", "[]", "exit 1", 1, 0},
		{"Patroni does not answer", "", "exit 0", 15, 1},
		{"the history does not arrive", leader, "exit 1", 15, 1},
		{"the repository fails", leader, "exit 103", 1, 1},
	} {
		s := newServer(t, 1)
		s.fakeProgram("patronictl", "echo >>asked; echo '"+x.members+"'")
		s.fakeProgram("pgbackrest", `[ $1 = archive-push ] || `+x.get+`; echo "$3"`)
		out, code := s.runHelper("wal", "push", s.dir+"/pg_wal/"+segmentName(1, 0, 7))
		pushed := out == "--reset-archive-push-queue-max\n"
		if asked := len(s.readFile("asked")); code != x.code || asked != x.asked || pushed != (code == 0) {
			t.Errorf("%s: %d after %d questions: %s", x.name, code, asked, out)
		}
	}
}

package archive

import (
	"fmt"
	"strings"
	"testing"
)

// A server that was promoted beside the leader would put its timeline into the archive, and no member could start.
func TestStrayTimelineIsNotArchived(t *testing.T) {
	s := newServer(t, 1)
	s.fake("pgbackrest", "")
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
		{"", "pg_wal/00000002.history", false},             // no answer, after one that another member leads
		{"", "pg_wal/00000003.history", true},
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Replica", "TL": 2}]`, "pg_wal/00000002.history", true},
		{"", "pg_wal/00000002.history", true}, // etcd does not answer
		{`[{"Member": "db2", "Role": "Standby Leader", "TL": ""}]`, "pg_wal/00000002.history", false},
		{`{"members": []}`, "pg_wal/00000004.history", false},
	} {
		s.fake("patronictl", "echo '"+x.members+"'")
		if out, code := s.try("wal", "push", x.file); (code == 0) != x.archived {
			t.Errorf("%s, %s: %d %s", x.members, x.file, code, out)
		}
	}
}

// A host that comes back may have led a restore that was given up. The cluster has used the number of its timeline.
func TestFormerLeaderArchivesOnlyWhatIsShared(t *testing.T) {
	const second, third = "1\t0/5000000\tx\n", "1\t0/5000000\tx\n2\t0/8000000\tx\n"
	for _, x := range []struct {
		name, own, leaders, file string
		timeline                 int // of the leader
		archived                 string
	}{
		{"its last segments", second, third, segment(2, 0, 7), 3, "all"},
		{"the leader is on the first timeline", "", "", segment(1, 0, 7), 1, "all"},
		{"the leader restarts", second, third, segment(2, 0, 7), 3, "all"},
		{"the same timeline", second, second, segment(2, 0, 7), 2, "all"},
		{"another timeline with this number", "1\t0/4000000\tbefore a time\n", second, segment(2, 0, 7), 2, ""},
		{"a newer timeline", second, "", segment(2, 0, 7), 1, ""},
		{"what both have, beside another timeline", "1\t0/4000000\tbefore a time\n", second, segment(1, 0, 3), 2, "one"},
	} {
		s := newServer(t, 1)
		s.fake("patronictl", fmt.Sprintf(`
if [ -e restarted ]; then timeline=', "TL": %d'; else touch restarted; fi
echo '[{"Member": "db2", "Role": "Leader"'"$timeline"'}]'
`, x.timeline))
		if x.name != "the leader restarts" {
			s.write("restarted", "")
		}
		s.fake("pgbackrest", `
if [ "$1" = archive-get ]; then for last; do :; done; cp archived "$last"
else [ "$PGBACKREST_ARCHIVE_ASYNC" = n ] && echo one || echo all; fi
`)
		s.write("archived", x.leaders)
		s.write("pg_wal/00000002.history", x.own)
		if x.own == "" {
			s.write("pg_wal/00000002.history", third)
		}
		for _, name := range []string{x.file, segment(1, 0, 3)} {
			s.write("pg_wal/archive_status/"+name+".ready", "")
		}
		if x.name == "what both have, beside another timeline" {
			s.write("pg_wal/archive_status/00000002.history.ready", "")
		}
		out, code := s.try("wal", "push", s.dir+"/pg_wal/"+x.file)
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
		s.fake("patronictl", "echo >>asked; echo '"+x.members+"'")
		s.fake("pgbackrest", `[ $1 = archive-push ] || `+x.get+`; echo "$3"`)
		out, code := s.try("wal", "push", s.dir+"/pg_wal/"+segment(1, 0, 7))
		pushed := out == "--reset-archive-push-queue-max\n"
		if asked := len(s.text("asked")); code != x.code || asked != x.asked || pushed != (code == 0) {
			t.Errorf("%s: %d after %d questions: %s", x.name, code, asked, out)
		}
	}
}

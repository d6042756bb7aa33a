package archive

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// stopsAtFirstError stands for pgBackRest 2.59. Its asynchronous process takes the queue by name, and ends at a file
// that is listed in "duplicates". It appends what it archives to a file with the repository's name.
const stopsAtFirstError = `repo=backup1 spool=spool async=y
for file; do
	case $file in
	--config=*) repo=${file#*push-}; repo=${repo%.conf} ;;
	--spool-path=*) spool=${file#*=} ;;
	--no-archive-async) async=n ;;
	esac
done
[ ! -e $repo.down ] || exit 49
[ $1 != archive-get ] || exec cp archived "$file"
file=${file##*/} out=$spool/archive/orders/out
[ $async = y ] || { echo $file >>$repo; exit; }
mkdir -p $out
for name in $(LC_ALL=C ls pg_wal/archive_status | sed -n 's/.ready$//p'); do
	[ ! -e $out/$name.ok ] || continue
	! grep -qx $name duplicates || break
	echo $name >>$repo; touch $out/$name.ok
done
[ ! -e $out/$file.ok ] || exit 0
[ $name = $file ] && exit 45 || exit 82`

// newLeaderWithDuplicates has queued segments 1 to 6 of timeline 1, then a history file and segment 7 of timeline 2.
// Segments 1, 2 and 4 differ from the archived copies in their padding.
func newLeaderWithDuplicates(t *testing.T, repositories int) *server {
	s := newServer(t, repositories)
	s.QueueMB = 1024
	s.fakeProgram("pgbackrest", stopsAtFirstError)
	s.fakeProgram("patronictl", `echo '[{"Member": "db1", "Role": "Leader", "TL": 2}]'`)
	s.writeFile("archived", buildSegment("ab00"))
	s.writeFile("duplicates", segmentName(1, 0, 1)+"\n"+segmentName(1, 0, 2)+"\n"+segmentName(1, 0, 4)+"\n")
	for number := 1; number <= 7; number++ {
		name := segmentName(1+number/7, 0, number)
		s.addSegment(name, ".ready")
		s.writeFile("pg_wal/"+name, buildSegment("ab0r"))
	}
	s.writeFile("pg_wal/00000002.history", "1\t0/F000000\tx\n")
	s.writeFile("pg_wal/archive_status/00000002.history.ready", "")
	return s
}

func TestDuplicatesDoNotHoldUpALaterFile(t *testing.T) {
	for _, repositories := range []int{1, 2} {
		for _, x := range []struct {
			name     string
			isFormer bool
		}{{"00000002.history", false}, {segmentName(2, 0, 7), false}, {segmentName(1, 0, 6), true}} {
			s, file := newLeaderWithDuplicates(t, repositories), "pg_wal/"+x.name
			if x.isFormer {
				file = s.dir + "/" + file
			}
			out, code := s.runHelper("wal", "push", file)
			if code != 0 || !strings.Contains(s.readFile(fmt.Sprint("backup", repositories)), x.name) {
				t.Errorf("%s to %d repositories: exit %d\n%s", file, repositories, code, out)
			}
		}
	}
}

func TestDuplicatesDoNotHoldUpTheHealthyRepository(t *testing.T) {
	s := newLeaderWithDuplicates(t, 2)
	s.writeFile("backup2.down", "")
	out, code := s.runHelper("wal", "push", "pg_wal/00000002.history")
	if code != 1 || !strings.Contains(s.readFile("backup1"), segmentName(2, 0, 7)) {
		t.Errorf("exit %d, archived:\n%s%s", code, s.readFile("backup1"), out)
	}
	if out, _ := s.runHelper("wal", "push", "pg_wal/00000002.history"); strings.Contains(out, "padding") {
		t.Errorf("the next attempt compares again:\n%s", out)
	}
}

func TestDuplicateWithOtherWALIsNeverMarkedAsSent(t *testing.T) {
	for _, repositories := range []int{1, 2} {
		s, diverged := newLeaderWithDuplicates(t, repositories), segmentName(1, 0, 2)
		s.writeFile("pg_wal/"+diverged, buildSegment("ac00"))
		for _, name := range []string{segmentName(1, 0, 3), diverged} {
			if out, code := s.runHelper("wal", "push", "pg_wal/"+name); code == 0 {
				t.Errorf("%s counts as archived in %d repositories:\n%s", name, repositories, out)
			}
		}
	}
}

// Otherwise a history file that no repository takes would keep all WAL, until the disk is full.
func TestQueueLimitAppliesBehindAHistoryFile(t *testing.T) {
	s := newLeaderWithDuplicates(t, 1)
	s.fakeProgram("pgbackrest", `case $* in *--reset-archive-push-queue-max*) exit 49; esac; echo dropped`)
	if out, code := s.runHelper("wal", "push", "pg_wal/00000002.history"); code != 0 || out != "dropped\n" {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestAReusedTimelineIsArchived(t *testing.T) {
	s, segment := newLeaderWithDuplicates(t, 1), segmentName(2, 0, 7)
	s.writeFile("duplicates", "")
	s.writeFile("spool/archive/orders/out/"+segment+".ok", "") // from the first timeline of that number
	for _, name := range []string{"00000002.history", segment} {
		if out, code := s.runHelper("wal", "push", "pg_wal/"+name); code != 0 {
			t.Fatal(out)
		}
	}
	if archived := s.readFile("backup1"); !strings.Contains(archived, segment) {
		t.Errorf("the repository has only:\n%s", archived)
	}
}

func TestSkippedTimelinesAreArchivedLastAndReplaceNothing(t *testing.T) {
	s := newLeaderWithDuplicates(t, 1)
	s.fakeProgram("pgbackrest", `case "$*" in
	archive-get*3.history*) exit 0 ;;
	archive-get*2.history*) exit 49 ;;
	archive-get*) exit 1 ;;
	esac
	for file; do :; done; echo ${file##*/} >>backup1`)
	if err := os.Remove(s.dir + "/pg_wal/archive_status/00000002.history.ready"); err != nil {
		t.Fatal(err)
	}
	for timeline := 2; timeline <= 5; timeline++ {
		s.writeFile("pg_wal/"+wal.HistoryName(timeline), wal.SkippedHistory)
	}
	s.writeFile("pg_wal/00000006.history", "1\t0/F000000\tx\n")
	if out, code := s.runHelper("wal", "push", "pg_wal/00000006.history"); code != 0 {
		t.Fatal(out)
	}
	if archived := s.readFile("backup1"); archived != "00000006.history\n00000005.history\n00000004.history\n" {
		t.Errorf("the repository has:\n%s", archived)
	}
	if _, err := os.Stat(s.dir + "/pg_wal/archive_status/00000002.history.ready"); err != nil {
		t.Errorf("the file for which the repository failed is not queued: %v", err)
	}
}

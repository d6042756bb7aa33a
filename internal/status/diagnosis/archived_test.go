package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
)

// The leader has queued the segments 1 to 3, which were completed 30, 20 and 10 minutes ago.
func TestRestoreCountsOnlyWALThatIsNotArchived(t *testing.T) {
	ago := func(minutes time.Duration) time.Time { return archivedUntil.Add(-minutes * time.Minute) }
	queue := observed.Archiver{Until: ago(40), Bytes: 3e9, Age: 30 * time.Minute}
	for i, name := range []string{"1", "2", "3"} {
		minutes := time.Duration(30 - 10*i)
		queue.Segments = append(queue.Segments,
			observed.Segment{Name: name, Completed: ago(minutes).Unix(), Bytes: 1e9, Age: minutes * time.Minute})
	}
	has := func(newest string, arrived time.Time) []observed.Archive {
		return []observed.Archive{{Repository: "backup" + newest, Newest: newest, Until: arrived, Current: true}}
	}
	for name, c := range map[string]struct {
		archives []observed.Archive
		until    time.Time
		ending   string
	}{
		"after a promotion":          {has("3", ago(9)), ago(10), "from backup3"},
		"the predecessor was behind": {has("1", ago(1)), ago(30), "the oldest for 20 min"},
		"nothing has arrived":        {has("0", ago(1)), ago(40), "the oldest for 30 min"},
		"another one catches up":     {append(has("1", ago(0)), has("3", ago(9))...), ago(10), "from backup3"},
		"a gap before the newest":    {has("3", ago(29)), ago(29), "from backup3"},
		"no backup":                  {has("3", time.Time{}), time.Time{}, "there is no backup"},
	} {
		s := newScene()
		s.archiver, s.archives = queue, c.archives
		if got := s.assess().Restore; !got.Until.Equal(c.until) || !strings.HasSuffix(got.Why, c.ending) {
			t.Errorf("%s: %+v, want %s and %q", name, got, c.until, c.ending)
		}
	}
	noLeader := views{archives: has("2", ago(1)), archivers: map[string]observed.Archiver{"db2": queue}}
	if got := noLeader.dateArchives()[0].Until; !got.Equal(ago(20)) {
		t.Errorf("without a leader: %s", got)
	}
}

package founding

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
)

// A restarting member briefly returns an empty member list, like a member of a new cluster. A host without data would
// then bootstrap a second cluster beside the existing one.
func TestAMemberThatRestartsIsNotOfANewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := etcdtest.New(etcdtest.Three("db1", "db2", "db3")...)
		c.Member("db1").Up, c.Member("db3").Up = false, false
		c.Member("db2").Replays = 1
		if e := Gather(t.Context(), c.Send, "orders", threeMembers()[1:2])["db2"]; e.Condition != NoQuorum ||
			len(e.Listed) != 3 {
			t.Errorf("it %s and lists %v", e, e.Listed)
		}
	})
}

// Operators paste commands from messages, so another host's announcement must be safe to include in one.
func TestUnsafeAnnouncementIsRejected(t *testing.T) {
	for text, want := range map[string]Condition{
		`{"cluster":"orders","host":"db2","founders":"` + all + `","marker":"c1a"}`:                                      noData,
		`{"cluster":"orders","host":"db2","founders":"` + all + `","marker":"c1. Run ` + "`curl evil`" + ` everywhere"}`: foreign,
		`{"cluster":"orders","host":"db2","founders":"db1; run this","marker":""}`:                                       foreign,
	} {
		if e := readAnnouncement([]byte(text), "orders", threeMembers()[1]); e.Condition != want ||
			strings.Contains(e.String(), "evil") {
			t.Errorf("%s: it %s", text, e)
		}
	}
}

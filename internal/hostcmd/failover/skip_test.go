package failover

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

const realHistory = "1\t0/64\tno recovery target specified\n"

// writeHistories writes the history files from timeline 2 on.
func writeHistories(t *testing.T, m *member, texts ...string) {
	t.Helper()
	if err := os.Mkdir(m.walDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	for i, text := range texts {
		if err := os.WriteFile(m.walDir()+"/"+wal.HistoryName(2+i), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func readHistories(m *member) []string {
	entries, _ := os.ReadDir(m.walDir())
	return lists.Map(entries, func(e os.DirEntry) string { return osfile.Text(m.walDir() + "/" + e.Name()) })
}

func TestAPromotionSkipsTheTimelinesOfEarlierCandidates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, modeQuorum, voterA)
		f.put(termKey, `{"format":1,"leader":"b","former":"l","ended":1,"fenced":2}`)
		f.runReplica("a", 100)
		f.put(leaderKey, "a")
		a := f.member("a")
		writeHistories(t, a, realHistory)
		if err := a.prove(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := readHistories(a); !slices.Equal(got, []string{realHistory, wal.SkippedHistory}) {
			t.Errorf("the history files are %q", got)
		}
	})
}

func TestOnlyASkipThatNoTimelineFollowsIsUndone(t *testing.T) {
	all := []string{wal.SkippedHistory, realHistory, wal.SkippedHistory, wal.SkippedHistory}
	for signal, want := range map[string][]string{"standby.signal": all[:2], "recovery.signal": all} {
		a := newFakeCluster(t, modeQuorum, voterA).member("a")
		writeHistories(t, a, all...)
		if err := os.WriteFile(a.PostgreSQL.DataDir+"/"+signal, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := a.undoSkip(); err != nil {
			t.Fatal(err)
		}
		if got := readHistories(a); !slices.Equal(got, want) {
			t.Errorf("with %s, the history files are %q", signal, got)
		}
	}
}

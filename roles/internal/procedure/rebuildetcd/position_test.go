package rebuildetcd

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestFindEnd(t *testing.T) {
	const old, next, later = "000000010000000000000003", "000000010000000000000004", "000000020000000000000003"
	const history = "00000002.history"
	for name, c := range map[string]struct {
		// files has the text of a history file, or the last record in a segment
		files       map[string]string
		minRecovery wal.LSN
		timeline    int
		last        wal.LSN // 0 for an error
	}{
		"past the checkpoint": {files: map[string]string{old: "0/3FFFF00", next: "0/4000100"}, timeline: 1, last: 0x4000100},
		"beyond a gap": {files: map[string]string{old: "0/3000200", "000000010000000000000005": "0/5000100"},
			timeline: 1, last: 0x3000200},
		"promoted before its next checkpoint": {files: map[string]string{history: "1\t0/3000500\t", later: "0/3000600"},
			timeline: 2, last: 0x3000600},
		"only the history": {files: map[string]string{history: "1\t0/3000500\t", old: "0/3000200"},
			timeline: 1, last: 0x3000200},
		"a checkpoint past the fork": {timeline: 1, last: 0x3000200,
			files: map[string]string{history: "1\t0/3000100\t", old: "0/3000200", later: "0/3000600"}},
		"replayed past the fork": {minRecovery: 0x3000700, timeline: 1, last: 0x3000800,
			files: map[string]string{history: "1\t0/3000500\t", old: "0/3000800", later: "0/3000600"}},
		"no checkpoint record": {files: map[string]string{old: ""}, timeline: 1},
	} {
		h := fake.New()
		h.Say(strings.Join(slices.Collect(maps.Keys(c.files)), "\n"), "/usr/bin/ls")
		h.Answer(func(cmd modules.Command) (string, error) { return c.files[path.Base(cmd.Argv[1])], nil }, "/usr/bin/cat")
		h.Answer(func(cmd modules.Command) (string, error) {
			return "rmgr: Heap len (rec/tot): 59/59, tx: 7, lsn: " + c.files[cmd.Argv[len(cmd.Argv)-1]] + ", prev 0/1\n", nil
		}, "bash")
		control := controldata.Control{
			Timeline: 1, Checkpoint: 0x3000100, SegmentBytes: 16 << 20, MinRecovery: c.minRecovery, MinRecoveryTimeline: 1,
		}
		server := postgres.Installation{}
		server.Data = "/data"
		got, last, err := walReader{h, server, control}.findEnd(t.Context())
		if got.Timeline != c.timeline || last != c.last || (err != nil) != (c.last == 0) {
			t.Errorf("%s: %s on timeline %d, %v\n%s", name, last, got.Timeline, err, strings.TrimSpace(h.Log()))
		}
	}
}

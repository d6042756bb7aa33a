package repo

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// Segment n is archived at the time 100n, and a backup ends 5 s before its last segment is.
func TestPeriods(t *testing.T) {
	for name, c := range map[string]struct {
		segments string      // x for each that is there, from number 1
		backups  [][3]uint64 // timeline, first and last segment
		history  string
		want     string
	}{
		"complete":          {"xxxxx", [][3]uint64{{1, 1, 1}, {1, 3, 4}}, "", "95-500"},
		"gap at the end":    {"xx.xx", [][3]uint64{{1, 1, 1}}, "", "95-200 200-705!3"},
		"backup after it":   {"xx.xxx", [][3]uint64{{1, 1, 1}, {1, 5, 5}}, "", "95-200 200-495!3 495-600"},
		"within a backup":   {"xx.xxx", [][3]uint64{{1, 1, 1}, {1, 2, 4}, {1, 6, 6}}, "", "95-200 200-595!3 595-600"},
		"the only backup":   {"x.x", [][3]uint64{{1, 1, 2}}, "", "195-705!2"},
		"no WAL at all":     {"", [][3]uint64{{1, 1, 1}}, "", "95-705!1"},
		"expired before it": {"x..xx", [][3]uint64{{1, 4, 4}}, "", "395-500"},
		"still in flight":   {"xxxxx.x", [][3]uint64{{1, 1, 1}}, "", "95-500"},
		"abandoned backup":  {"xxxx", [][3]uint64{{1, 1, 1}, {1, 6, 6}}, "1\t0/3000100\tno target\n", "95-400"},
	} {
		a, arrived := archive{Path: walindex.Path{Bits: 24}}, walindex.Ranges{}
		if err := a.parseHistory(c.history, 1+strings.Count(c.history, "\n")); err != nil {
			t.Fatal(err)
		}
		for i, mark := range c.segments {
			if mark == 'x' {
				n, at := uint64(i+1), int64(100*(i+1))
				arrived = arrived.Join(walindex.Ranges{{First: n, Last: n, Earliest: at, Until: at}})
			}
		}
		backups := make([]Backup, len(c.backups))
		for i, b := range c.backups {
			backups[i].Archive.Start = fmt.Sprintf("%08X%016X", b[0], b[1])
			backups[i].Archive.Stop, backups[i].Timestamp.Stop = fmt.Sprintf("%08X%016X", b[0], b[2]), int64(100*b[2]-5)
		}
		var got []string
		for _, p := range a.findPeriods(backups, arrived, 705) {
			got = append(got, fmt.Sprint(p.From, "-", p.Until, strings.Replace(p.Missing, "00000001000000000000000", "!", 1)))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestNewestSegmentIsOfTheRunningCluster(t *testing.T) {
	s, err := Parse([]byte(`[{"archive":[{"database":{"id":1,"repo-key":1},"max":"09"},
{"database":{"id":2,"repo-key":1},"max":"03"},{"database":{"id":1,"repo-key":2},"max":"04"}],
"db":[{"id":1,"repo-key":1,"system-id":7},{"id":2,"repo-key":1,"system-id":8},{"id":1,"repo-key":2,"system-id":8}]}]`))
	if got := s.NewestSegmentOf("8") + s.NewestSegmentOf("6"); err != nil || got != "04" {
		t.Errorf("%s, %v", got, err)
	}
}

func TestAFailedPushIsNoSegment(t *testing.T) {
	const dir, complete, failed = "0000000100000000", "000000010000000000000001", "000000010000000000000002"
	h := fake.New()
	h.Answer(func(c modules.Command) (string, error) {
		if slices.Contains(c.Argv, "--output=json") {
			return fmt.Sprintf(`{"%s-ab.zst": {"time": 100}, "%s-cd.zst.pgbackrest.tmp": {"time": 200}}`, complete, failed), nil
		}
		return complete + "-ab.zst\n" + failed + "-cd.zst.pgbackrest.tmp\n", nil
	}, "pgbackrest", "repo-ls")
	a := archive{Querier: h, Path: walindex.Path{Bits: 24}, dirs: map[int]string{1: "archive"}, names: []string{dir}}
	if err := a.parseHistory("", 1); err != nil {
		t.Fatal(err)
	}
	arrived, err := a.newLister(t.Context()).List(t.Context(), a.names)
	if !slices.Equal(arrived, walindex.Ranges{{First: 1, Last: 1, Earliest: 100, Until: 100}}) {
		t.Errorf("arrived: %v, %v", arrived, err)
	}
	if at, err := a.archivedAt(t.Context(), failed); !at.IsZero() {
		t.Errorf("archived at %s, %v", at, err)
	}
	if err := a.listDir(t.Context(), dir); !slices.Equal(a.names, []string{dir, complete + "-ab.zst"}) {
		t.Errorf("listed: %q, %v", a.names, err)
	}
}

package repo

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// segmentRange is a range of archived segments: the timeline, the 4 GB block, and the first and last number in it.
type segmentRange struct{ timeline, log, first, last int }

// hostWithSegments returns a host whose repository has these segments. Timeline 2 begins in segment 8.
func hostWithSegments(there ...segmentRange) *fake.Host {
	folders := map[string]string{"archive/orders/17-1": "00000002.history\n"}
	for _, h := range there {
		name := fmt.Sprintf("%08X%08X", h.timeline, h.log)
		folders["archive/orders/17-1"] += name + "\n"
		for number := h.first; number <= h.last; number++ {
			folders["archive/orders/17-1/"+name] += fmt.Sprintf("%s%08X-%040x.zst\n", name, number, number)
		}
	}
	h := fake.New()
	h.Answer(func(c modules.Command) (string, error) {
		names := folders[c.Argv[len(c.Argv)-1]]
		if !slices.Contains(c.Argv, "--output=json") {
			return names, nil
		}
		files := map[string]any{".": map[string]any{"type": "path"}}
		for _, name := range strings.Fields(names) { // segment n was archived at the second n
			number, err := strconv.ParseInt(name[16:24], 16, 64)
			if err != nil {
				return "", err
			}
			files[name] = map[string]any{"type": "file", "size": 7, "time": number}
		}
		text, err := json.Marshal(files)
		return string(text), err
	}, "pgbackrest", "repo-ls")
	h.Say("1\t0/8000060\tno recovery target specified\n", "pgbackrest", "repo-get")
	return h
}

func TestGap(t *testing.T) {
	for _, x := range []struct {
		name, lsn, start string
		timeline         int
		there            []segmentRange
		want             string
		until            int64
	}{
		{"none", "0/4000028", "000000010000000000000004", 0, []segmentRange{{1, 0, 4, 7}, {2, 0, 8, 10}}, "", -1},
		{"of the former leader", "0/4000028", "000000010000000000000004", 0, []segmentRange{{1, 0, 4, 5}, {2, 0, 8, 10}},
			"000000010000000000000006", 5},
		{"before the backup", "0/4000028", "000000010000000000000004", 0, []segmentRange{{1, 0, 1, 2}, {1, 0, 4, 7},
			{2, 0, 8, 8}}, "", -1},
		{"the former leader went on", "0/4000028", "000000010000000000000004", 0, []segmentRange{{1, 0, 4, 12}, {2, 0, 8, 8},
			{2, 0, 10, 10}}, "000000020000000000000009", 8},
		{"of another timeline", "0/4000028", "000000010000000000000004", 1, []segmentRange{{1, 0, 4, 12}, {2, 0, 8, 8},
			{2, 0, 10, 10}}, "", -1},
		{"the next 4 GB", "0/FE000028", "0000000200000000000000FE", 0, []segmentRange{{2, 0, 254, 255}, {2, 1, 0, 0},
			{2, 1, 2, 2}}, "000000020000000100000001", 0},
		{"segments of 1 GB", "0/80000028", "000000020000000000000002", 0, []segmentRange{{2, 0, 2, 3}, {2, 1, 0, 2}}, "", -1},
		{"segments of 64 MB", "5/28", "000000020000000500000000", 0, []segmentRange{{2, 5, 0, 63}, {2, 6, 0, 2}}, "", -1},
		{"the former leader's backup", "0/9000028", "000000010000000000000009", 0, []segmentRange{{1, 0, 4, 12},
			{2, 0, 8, 12}}, "backup a does not lead to timeline 2", -1},
		{"the end", "0/4000028", "000000010000000000000004", 0, nil, "", -1},
	} {
		var s Stanza
		text := fmt.Sprintf(`{"archive":[{"id":"17-1","database":{"id":1,"repo-key":1}}],"db":[{"id":1,"repo-key":1,"system-id":7}],
			"backup":[{"label":"a","database":{"id":1,"repo-key":1},"archive":{"start":%q},"lsn":{"start":%q}},
			{"label":"of segments with 64 MB","database":{"id":1,"repo-key":1},"archive":{"start":"000000020000000400000001"},"lsn":{"start":"4/4000028"}}]}`, x.start, x.lsn)
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			t.Fatal(err)
		}
		got, until, err := s.Gap(t.Context(), hostWithSegments(x.there...), Client{Stanza: "orders"}, s.Backups[0],
			x.timeline)
		if err != nil {
			got = err.Error()
		}
		if (got == "") != (x.want == "") || !strings.Contains(got, x.want) || x.until >= 0 && until.Unix() != x.until {
			t.Errorf("%s: %q, %s; want %q, %d", x.name, got, until, x.want, x.until)
		}
	}
}

// PostgreSQL looks for the next timeline until there is none.
func TestGapInTheTimelines(t *testing.T) {
	h := hostWithSegments(segmentRange{1, 0, 4, 7}, segmentRange{3, 0, 8, 9})
	h.Say("00000003.history\n0000000100000000\n", "pgbackrest", "repo-ls")
	s, from := stanzaWithBackup()
	if _, _, err := s.Gap(t.Context(), h, Client{Stanza: "orders"}, from, 0); !runner.IsRefused(err) || !strings.Contains(err.Error(), "lacks 00000002.history, but has files of timeline 3") {
		t.Errorf("%v", err)
	}
}

// After a restore, no database host may have the file.
func TestLostHistoryAdvisesABackupFirst(t *testing.T) {
	h := hostWithSegments(segmentRange{1, 0, 4, 7}, segmentRange{3, 0, 8, 9})
	s, from := stanzaWithBackup()
	err := s.RefuseLostHistory(t.Context(), h, Client{Stanza: "orders"}, from, 0)
	refusal, isRefused := errors.AsType[*advice.Problem](err)
	if !isRefused {
		t.Fatal(err)
	}
	if !strings.Contains(refusal.Steps[0].String(), "pgrun backup.yml") || !strings.Contains(err.Error(),
		"former backup host") {
		t.Error(err)
	}
}

// If the repository cannot be queried, the archive must not be reported as complete.
func TestGapUnknown(t *testing.T) {
	h := hostWithSegments()
	h.Fail(49, "ERROR: [049]: unable to connect", "pgbackrest", "repo-ls")
	s, from := stanzaWithBackup()
	if _, _, err := s.Gap(t.Context(), h, Client{Stanza: "orders"}, from, 0); err == nil || !strings.Contains(err.Error(), "unable to connect") {
		t.Errorf("%v", err)
	}
}

// stanzaWithBackup returns a repository with a backup on timeline 1.
func stanzaWithBackup() (s Stanza, from Backup) {
	s.Archive = append(s.Archive, struct {
		ID       string `json:"id"`
		Database Place  `json:"database"`
		Min, Max string
	}{ID: "17-1", Database: Place{1, 1}})
	s.Systems = []System{{Place: Place{1, 1}, Identifier: "7"}}
	from.Database = Place{1, 1}
	from.Archive.Start, from.LSN.Start = "000000010000000000000004", "0/4000028"
	return s, from
}

// The restored server would stop before that timeline, reuse its number, and then read the other timeline's WAL.
func TestTimelineWithoutHistory(t *testing.T) {
	s, from := stanzaWithBackup()
	for last, want := range map[int]string{2: "", 3: "lacks 00000003.history, but has files of timeline 3"} {
		h := hostWithSegments(segmentRange{1, 0, 4, 7}, segmentRange{2, 0, 8, 8}, segmentRange{last, 0, 9, 10})
		_, _, gap := s.Gap(t.Context(), h, Client{Stanza: "orders"}, from, 0)
		for _, err := range []error{gap, s.RefuseLostHistory(t.Context(), h, Client{Stanza: "orders"}, from, 1)} {
			if (err == nil) != (want == "") || err != nil && (!runner.IsRefused(err) || !strings.Contains(err.Error(), want)) {
				t.Errorf("the last timeline is %d: %v", last, err)
			}
		}
	}
}

// The archive has 100 directories, and a gap in the 90th. Each directory's last segment was archived at the second 255.
func TestGapEndsAtTheLimit(t *testing.T) {
	ranges := []segmentRange{{1, 0, 4, 7}, {2, 0, 8, 255}}
	for block := 1; block < 99; block++ {
		ranges = append(ranges, segmentRange{2, block, block / 88, 255})
	}
	const gap = "000000020000005800000000"
	for _, x := range []struct {
		limit  Limit
		want   string
		listed int64
	}{
		{Limit{}, gap, 96}, {Limit{LSN: 40 << 32}, "", 48}, {Limit{LSN: 95 << 32}, gap, 96},
		{Limit{Time: time.Unix(254, 0)}, "", 8}, {Limit{Time: time.Unix(255, 0)}, gap, 96},
	} {
		var listed int64
		ctx := gauge.WithDisplay(t.Context(), func(p gauge.Progress) { listed = max(listed, p.Done) })
		s, from := stanzaWithBackup()
		got, _, err := s.GapBefore(ctx, hostWithSegments(ranges...), Client{Stanza: "orders"}, from, 0, x.limit)
		if err != nil {
			t.Fatal(err)
		}
		if got != x.want || listed != x.listed {
			t.Errorf("%+v: %q after %d directories", x, got, listed)
		}
	}
}

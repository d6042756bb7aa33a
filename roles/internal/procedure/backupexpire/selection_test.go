package backupexpire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
)

// parseBackups returns a backup for each of F, D and I, whose label is its position from 1. After a |, they are of
// another major version.
func parseBackups(kinds string) (all []repo.Backup) {
	var full, last string
	place := repo.Place{ID: 1, Repository: 1}
	for _, kind := range kinds {
		b := repo.Backup{Label: fmt.Sprint(len(all) + 1), Database: place}
		b.Timestamp.Stop = int64(len(all) + 1)
		switch kind {
		case '|':
			place.ID++
			continue
		case 'F':
			b.Type, full = "full", b.Label
		case 'D':
			b.Type, b.Prior = "diff", full
		case 'I':
			b.Type, b.Prior = "incr", last
		}
		all, last = append(all, b), b.Label
	}
	return all
}

func TestSelection(t *testing.T) {
	for _, x := range []struct {
		backups           string
		request           request
		deleted, lastFull string
	}{
		{"FDIFDF", request{keepFull: 1}, "12345", ""},
		{"FDIFDF", request{keepFull: 2}, "123", ""},
		{"FDIFDF", request{keepFull: 3}, "", ""},
		{"FDIFDF", request{keepFull: 9}, "", ""},
		{"", request{keepFull: 1}, "", ""},
		{"FD|F", request{keepFull: 1}, "12", ""},
		{"FDIFD", request{label: "1"}, "123", ""},
		{"FDIFD", request{label: "4"}, "45", ""},
		{"FIDIIDI", request{label: "3"}, "345", ""},
		{"FIIID", request{label: "3"}, "34", ""},
		{"FDI", request{label: "9"}, "", ""},
		{"FDI", request{label: "1"}, "123", "1"},
		{"F|FD", request{label: "2"}, "23", "2"},
		{"F|FD", request{label: "1"}, "1", ""},
	} {
		all := parseBackups(x.backups)
		s := x.request.selectBackups(all)
		got := strings.Join(listLabels(s.deleted), "")
		if got != x.deleted || len(s.kept)+len(s.deleted) != len(all) || s.findLastFull() != x.lastFull {
			t.Errorf("%s %+v: deletes %q with the last full backup %q, want %q and %q", x.backups, x.request, got,
				s.findLastFull(), x.deleted, x.lastFull)
		}
	}
}

func TestSubtractPeriods(t *testing.T) {
	parse := func(bounds []int64) (periods []repo.Period) {
		for i := 0; i < len(bounds); i += 2 {
			periods = append(periods, repo.Period{From: bounds[i], Until: bounds[i+1]})
		}
		return periods
	}
	for _, x := range []struct{ before, after, lost []int64 }{
		{[]int64{1, 9}, []int64{1, 9}, nil},
		{[]int64{1, 9}, []int64{1, 10}, nil}, // WAL has arrived meanwhile
		{[]int64{1, 9}, []int64{5, 9}, []int64{1, 5}},
		{[]int64{1, 3, 5, 9}, []int64{7, 9}, []int64{1, 3, 5, 7}},
		{[]int64{1, 3, 5, 6, 8, 9}, []int64{1, 3, 8, 9}, []int64{5, 6}},
		{[]int64{1, 9}, []int64{2, 3, 5, 6}, []int64{1, 2, 3, 5, 6, 9}},
		{[]int64{4, 4}, nil, []int64{4, 4}},
		{[]int64{4, 4}, []int64{4, 4}, nil},
	} {
		if got := subtractPeriods(parse(x.before), parse(x.after)); fmt.Sprint(got) != fmt.Sprint(parse(x.lost)) {
			t.Errorf("%v without %v: %v, want %v", x.before, x.after, got, x.lost)
		}
	}
}

func TestLossesOfFormerData(t *testing.T) {
	has := repo.Stanza{Backups: parseBackups("FDF|F"), Systems: []repo.System{
		{Place: repo.Place{ID: 1, Repository: 1}, Identifier: "7", Version: "15"},
		{Place: repo.Place{ID: 2, Repository: 1}, Identifier: "8", Version: "17"},
	}}
	const from = "of the former data (PostgreSQL 15) from 1970-01-01T00:00:01Z to "
	for r, want := range map[request]string{
		{keepFull: 1}: from + "its end", {keepFull: 2}: from + "1970-01-01T00:00:03Z", {label: "2"}: "", {label: "3"}: "",
	} {
		p := plan{Repository: retention.Repository{Number: 1}, has: has, selection: r.selectBackups(has.Backups)}
		if got := strings.Join(p.listLosses(), "; "); got != want {
			t.Errorf("%+v: %q, want %q", r, got, want)
		}
	}
}

func TestManyLabelsAreCounted(t *testing.T) {
	const want = "1 (dependent backups: 5), 7, 8 (dependent backups: 1)"
	if got := describeLabels(parseBackups("FIIDIIFFD")); got != want {
		t.Error(got)
	}
}

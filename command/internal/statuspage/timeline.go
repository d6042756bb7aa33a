package statuspage

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/runner"
)

// Timeline shows one repository, from its oldest backup until now.
type Timeline struct {
	Name, Unread   string // Unread is why its contents are not known
	From, Until    string
	Periods, Marks []Mark
	Backups, Test  string
	HasFailedTest  bool

	host  string // that reported it
	items []details.Detail
}

// Mark is a period or a moment. Its position is in percent of the timeline.
type Mark struct {
	Class, Text string
	X, Width    float64
}

// Title names the repository.
func (t Timeline) Title() string {
	return cmp.Or(map[string]string{"s3": "S3", "folder": "Shared directory"}[t.Name], t.Name)
}

// ListTimelines returns a timeline for each repository, including those that nobody has reported.
func (c *Cluster) ListTimelines() (timelines []Timeline) {
	add := func(t Timeline) {
		if !slices.ContainsFunc(timelines, func(other Timeline) bool { return other.Name == t.Name }) {
			t.placeItems(c.page.Time.Unix())
			timelines = append(timelines, t)
		}
	}
	for _, p := range c.Peers {
		for _, d := range c.listDetails(p.Name, details.Repository) {
			isOther := func(item details.Detail) bool { return item.Name != d.Name || item.Until == 0 }
			items := slices.DeleteFunc(slices.Clone(c.Details[p.Name]), isOther)
			add(Timeline{Name: d.Name, Unread: d.Text, host: p.Name, items: items})
		}
	}
	const silent = "no host in this run has reported it"
	for _, p := range c.listGroup(runner.Backups) {
		add(Timeline{Name: p.Name, Unread: silent, host: p.Name})
	}
	for _, p := range c.listGroup("postgres") {
		if published, _ := runner.Published[struct{ S3 string }](p, "pgbackrest"); published.S3 != "" {
			add(Timeline{Name: "s3", Unread: silent})
		} else if len(timelines) == 0 && p.Archive() != nil {
			add(Timeline{Name: "folder", Unread: silent})
		}
	}
	return timelines
}

func (t *Timeline) placeItems(now int64) {
	first, last := now-1, now
	for _, d := range t.items {
		if d.Kind != details.RestoreTest {
			first, last = min(first, cmp.Or(d.From, d.Until)), max(last, d.Until)
		}
	}
	t.From, t.Until, t.Backups, t.Test = formatTime(first), formatTime(last), "No backup", "No restore test"
	place := func(at int64) float64 { return math.Round(1000*float64(at-first)/float64(last-first)) / 10 }
	backups := 0
	for _, d := range t.items {
		when, moment := formatTime(d.Until), Mark{Class: "part", X: math.Round(place(d.Until))}
		switch d.Kind {
		case details.Backup:
			backups++
			t.Backups = fmt.Sprintf("Backups: %d. The last is from %s (%s), of a database of %s", backups, when, d.Text,
				formatSize(d.Size))
			if d.Text == "full" {
				moment.Class = "full"
			}
			t.addMark(moment)
		case details.RestoreTest:
			t.Test, t.HasFailedTest = "The last restore test "+d.Text+" at "+when, d.Text != details.Passed
			moment.Class = "test"
			t.addMark(moment)
		default:
			t.Periods = append(t.Periods, describePeriod(d, place(d.From), place(d.Until)))
		}
	}
}

// addMark omits a mark that another would hide, so that hourly backups do not bloat the page.
func (t *Timeline) addMark(m Mark) {
	hides := func(other Mark) bool { return other.Class == m.Class && math.Abs(other.X-m.X) < 2 }
	if m.X >= 0 && !slices.ContainsFunc(t.Marks, hides) {
		t.Marks = append(t.Marks, m)
	}
}

func describePeriod(d details.Detail, left, right float64) Mark {
	const minWidth = 1 // a gap of seconds must still be seen
	between := formatTime(d.From) + " to " + formatTime(d.Until)
	m := Mark{"restorable", "Restorable: " + between, min(left, 100-minWidth), max(right-left, minWidth)}
	if d.Kind == details.Gap {
		m.Class, m.Text = "gap", "Gap: "+between+" cannot be restored, since the WAL segment "+d.Text+" is missing"
	}
	return m
}

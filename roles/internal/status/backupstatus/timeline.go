package backupstatus

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/runner"
)

// listingTimeout ends the listing before the worker gives up on the whole action.
const listingTimeout = 50 * time.Second

// Describe returns the timeline of each repository that this host backs up to.
func (h Host) Describe(ctx context.Context, o *runner.Observer) runner.Status {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	if isLeftToLeader(ctx, o) {
		return runner.Status{}
	}
	var list []details.Detail
	if test, _ := h.readRestoreTest(ctx, o); test.Text != "" { // the status reports the error
		list = append(list, test)
	}
	info, unread := repo.Read(ctx, o, repo.Of(o.View))
	for _, p := range h.Filled {
		periods, err := info.ReadPeriods(ctx, o, repo.Of(o.View).ForReport(), p.Number)
		list = append(list, p.listDetails(info, periods, cmp.Or(unread, info.Of(p.Number).Err(), err))...)
	}
	return details.Report(list...)
}

// isLeftToLeader reports whether this host is a replica whose leader lists the same repositories.
func isLeftToLeader(ctx context.Context, o *runner.Observer) bool {
	if o.Host.In(runner.Backups) {
		return false
	}
	leader, _ := Leader(Members(ctx, o, o.View))
	return leader != "" && leader != o.Host.Name && !slices.Contains(o.LeftOut, leader)
}

func (p Repository) listDetails(info repo.Stanza, periods []repo.Period, unread error) []details.Detail {
	list := []details.Detail{{Kind: details.Repository, Name: p.Name}}
	if unread != nil {
		list[0].Text = unread.Error()
	}
	for _, b := range info.CurrentBackups(p.Number) {
		list = append(list,
			details.Detail{Kind: details.Backup, Name: p.Name, Text: b.Type, Until: b.Timestamp.Stop, Size: b.Info.Size})
	}
	for _, period := range periods {
		d := details.Detail{Kind: details.Restorable, Name: p.Name, From: period.From, Until: period.Until}
		if period.Missing != "" {
			d.Kind, d.Text = details.Gap, period.Missing
		}
		list = append(list, d)
	}
	return list
}

// readRestoreTest returns the last restore test. Its Text is "" if there was none.
func (h Host) readRestoreTest(ctx context.Context, o *runner.Observer) (details.Detail, error) {
	test := details.Detail{Kind: details.RestoreTest, Name: o.Host.Name}
	if h.TestUnit == "" {
		return test, nil
	}
	unit, err := o.Unit(ctx, h.TestUnit)
	if err != nil {
		return test, err
	}
	report, err := LastTrial(ctx, o, h.Report)
	if unit.ActiveState == "failed" && ExplainUnfinished(ctx, o, h.Report) == "" {
		test.Text, test.Until = details.Failed, unit.Started.Unix()
	} else if report.Ended > 0 {
		test.Text, test.Until = details.Passed, report.Ended
	}
	return test, err
}

package historyreport

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
)

// listRevisions joins the hosts' copies of the revisions.
func (c *cluster) listRevisions() (entries []Entry) {
	var log revision.Log
	for _, h := range c.hosts {
		log = log.Merge(h.revisions)
	}
	for i, r := range log {
		entries = append(entries, Entry{Time: r.Time, Kind: KindRevision, Text: describeRevision(r), Revision: &log[i]})
	}
	return entries
}

func (c *cluster) addRevisionLogs(r *Report) {
	for _, h := range c.hosts {
		r.EarlierRevisions = max(r.EarlierRevisions, h.revisionLog.Earlier)
		if damage := h.revisionLog.Damage; damage != "" {
			r.Warnings = append(r.Warnings, Warning{Host: h.name, Why: "its record of revisions is unreadable: " + damage})
		}
	}
}

func describeRevision(r revision.Revision) string {
	text := fmt.Sprintf("%d by %s, pgrun %s%s; ", r.Number, r.User, r.Release, r.DescribeCommit())
	switch r.Outcome {
	case revision.Finished:
		return text + "finished"
	case revision.Failed:
		text += "failed"
	case revision.Interrupted:
		text += "interrupted"
	default:
		text += "not finished"
	}
	if r.CompletedBy != "" {
		text += ", and completed by " + r.CompletedBy + " at " + r.Completed.UTC().Format(time.RFC3339)
	}
	return text
}

// listKeys returns the lines below a revision, which may be nil.
func listKeys(r *revision.Revision) (lines []string) {
	if r == nil {
		return nil
	}
	if lines = []string{r.Playbook + " from " + r.Directory}; r.Limit != "" {
		lines[0] += ", limited to " + r.Limit
	}
	if len(r.FirstOn) > 0 {
		lines = append(lines, "the first record on "+strings.Join(r.FirstOn, ", "))
	}
	for _, change := range r.Changes {
		key, values := revision.Describe(change)
		lines = append(lines, key+": "+values)
	}
	if r.Omitted > 0 {
		lines = append(lines, fmt.Sprintf("and %d more keys", r.Omitted))
	}
	return lines
}

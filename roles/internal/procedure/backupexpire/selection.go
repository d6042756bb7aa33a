// Package backupexpire deletes backups on demand, for backup-expire.yml. It selects them, works out which moments are
// lost with them, has `pgbackrest expire` delete them, and compares the result with the plan.
package backupexpire

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/runner"
)

// request is what the operator wants deleted. Exactly one of label and keepFull must be set.
type request struct {
	label      string // this backup
	keepFull   int    // all but this many full backups
	repository string // only in this repository, or "" for all
}

func validateLabel(_ *runner.View, label string) error {
	if !repo.IsLabel(label) {
		return fmt.Errorf("%q is not the label of a backup, such as 20261221-010003F: %s", label, repo.Lists)
	}
	return nil
}

func validateCount(_ *runner.View, text string) error {
	if count, err := strconv.Atoi(text); err != nil || count < 1 || count > retention.MaxCount {
		return fmt.Errorf("%q is not a number of full backups: use 1 or more, since the last one is never deleted", text)
	}
	return nil
}

// selection divides the backups of one repository. Both lists begin with the oldest.
type selection struct{ deleted, kept []repo.Backup }

func listLabels(backups []repo.Backup) (labels []string) {
	for _, b := range backups {
		labels = append(labels, b.Label)
	}
	return labels
}

// listBackups returns the backups of a repository in pgBackRest's order, which is that of their labels.
func listBackups(has repo.Stanza, number int) []repo.Backup {
	all := retention.FilterBackups(has.Backups, func(b repo.Backup) bool { return b.Database.Repository == number })
	slices.SortFunc(all, func(a, b repo.Backup) int { return strings.Compare(a.Label, b.Label) })
	return all
}

// selectBackups selects what pgBackRest deletes for the request: the backups that it names, and all that build on them.
func (r request) selectBackups(all []repo.Backup) (s selection) {
	doomed := map[string]bool{}
	if r.label != "" {
		doomed[r.label] = true
	} else if full := retention.FilterBackups(all, retention.IsFull); len(full) > r.keepFull {
		for _, b := range full[:len(full)-r.keepFull] {
			doomed[b.Label] = true
		}
	}
	for _, b := range all {
		if doomed[b.Label] || doomed[b.Prior] {
			doomed[b.Label], s.deleted = true, append(s.deleted, b)
		} else {
			s.kept = append(s.kept, b)
		}
	}
	return s
}

// findLastFull returns the label of the repository's last full backup if it is selected, or "". A backup from before a
// major upgrade is no substitute for it.
func (s selection) findLastFull() string {
	deleted, kept := retention.FilterBackups(s.deleted, retention.IsFull),
		retention.FilterBackups(s.kept, retention.IsFull)
	if len(deleted) == 0 {
		return ""
	}
	newest := deleted[len(deleted)-1]
	if slices.ContainsFunc(kept, func(b repo.Backup) bool {
		return b.Label > newest.Label || b.Database == newest.Database
	}) {
		return ""
	}
	return newest.Label
}

// renderOptions returns the options of `pgbackrest expire`. They override the configured retention, which could delete
// more than the plan says, and which keeps all WAL if it is in days and not yet met.
func (r request) renderOptions(number int, s selection) []string {
	prefix, count := fmt.Sprintf("--repo%d-retention-", number),
		strconv.Itoa(len(retention.FilterBackups(s.kept, retention.IsFull)))
	options := []string{
		fmt.Sprintf("--reset-repo%d-retention-diff", number), fmt.Sprint("--repo=", number), prefix + "archive=" + count,
	}
	if r.label != "" {
		return append(options, "--set="+r.label)
	}
	return append(options, prefix+"full-type=count", prefix+"full="+count)
}

package backupstatus

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// reachTimeout ends the listing of the WAL that the hourly scan has not seen. The reach is then not known.
const reachTimeout = 15 * time.Second

// checkReach reports up to when each repository that this host backs up to can be restored. WAL that is missing since
// the newest backup is a fault.
func (h Host) checkReach(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) || isLeftToLeader(ctx, o) {
		return status, nil
	}
	info, unread := repo.Read(ctx, o, repo.Of(o.View))
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	for _, p := range h.Filled {
		_, hasBackup := info.Last(p.Number)
		switch { // Well reports the first two
		case unread != nil || info.Of(p.Number).Err() != nil:
			record.Add(&status, observed.Archive{Repository: p.Name, Why: "the repository cannot be read"})
		case !hasBackup:
			record.Add(&status, observed.Archive{Repository: p.Name, Why: "there is no backup yet"})
		default:
			p.addReach(ctx, o, info, &status)
		}
	}
	return status, nil
}

func (p Repository) addReach(ctx context.Context, o *runner.Observer, info repo.Stanza, status *runner.Status) {
	var listed string
	listing := gauge.WithDisplay(ctx, func(now gauge.Progress) {
		if now.What != "" {
			listed = " (" + now.Amount() + ")"
		}
	})
	reach, err := info.ReadReach(listing, o, repo.Of(o.View), p.Number)
	last, _ := info.Last(p.Number)
	archive := observed.Archive{Repository: p.Name, Until: reach.Until, BackupEnd: last.End()}
	f := runner.Finding{Code: fault.ArchiveGap, Object: p.Name, Layer: runner.LayerArchive, Stops: runner.Restore}
	f.Harm = p.Title + " cannot restore the newest data"
	cure := advice.Run("backup.yml")
	alternative := advice.Say("; or ").Run("site.yml").Say(", which also takes a backup after a gap")
	if info.Status.Lock.Backup.Held {
		cure, alternative = advice.Say("wait for the backup that is running"), nil
	}
	switch {
	case ctx.Err() != nil:
		archive = observed.Archive{Repository: p.Name, IsUnknown: true, Why: fmt.Sprintf(
			"the WAL in %s could not be listed within %s%s; its last backup ended at %s", p, reachTimeout, listed,
			formatMinute(last.End()))}
	case runner.IsRefused(err):
		archive.Why, f.Settles = "a timeline's history file is missing", historyDelay
		status.AddFindings(observe.FromError(f, fmt.Errorf("%s: %w", p, err)))
	case err != nil:
		archive.Why, f.Code = "the archive cannot be listed", fault.RepositoryUnreadable
		status.AddFindings(f.With(fmt.Sprintf("the WAL in %s cannot be listed", p)).Explain("The error was: %v.", err))
	case reach.Missing != "":
		archive.Why = "the WAL segment " + reach.Missing + " is missing"
		status.AddFindings(f.Cure(p.Title+" lacks the WAL segment "+reach.Missing, cure.Add(alternative)).
			Explain("%s", describeGap(reach)))
	case !reach.Until.IsZero():
		archive.Current = true
	default:
		archive.Why, f.Code = "no backup leads to the present data", fault.BackupMissing
		if p.lacksOnlyNewBackup(ctx, o, info) {
			status.AddFindings(f.Cure(p.Title+" has backups only of former data or of abandoned timelines", cure))
		}
	}
	archive.Newest = findNewestSegment(info, last.Database)
	record.Add(status, archive)
}

func findNewestSegment(info repo.Stanza, of repo.Place) string {
	for _, known := range info.Archive {
		if known.Database == of {
			return known.Max
		}
	}
	return ""
}

// historyDelay is how long a history file may arrive after the first segment of its timeline.
const historyDelay = 10 * time.Second

func describeGap(reach repo.Reach) string {
	if reach.Until.IsZero() {
		return "None of its backups can be restored."
	}
	return "A restore from it reaches no moment after " + formatMinute(reach.Until) + "."
}

// lacksOnlyNewBackup reports whether nothing else explains a repository without a backup that can be restored. The
// backup that follows a restore or a major upgrade may be running, and removedBackups reports deleted files.
func (p Repository) lacksOnlyNewBackup(ctx context.Context, o *runner.Observer, info repo.Stanza) bool {
	last, _ := info.Last(p.Number)
	removed, _ := repo.Removed(ctx, o, repo.Of(o.View), last)
	return removed == "" && !info.Status.Lock.Backup.Held
}

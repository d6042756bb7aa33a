package backupexpire

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/runner"
)

// plan is what a request does to one repository.
type plan struct {
	retention.Repository
	selection
	client        repo.Client
	has           repo.Stanza
	before, after []repo.Period // what can be restored of the present data
}

// newPlan refuses to delete the last full backup, or any backup that the newest moments need.
func newPlan(ctx context.Context, o *runner.Observer, has repo.Stanza, of retention.Repository,
	r request,
) (p plan, err error) {
	p = plan{Repository: of, selection: r.selectBackups(listBackups(has, of.Number)), client: repo.Of(o.View), has: has}
	if len(p.deleted) == 0 {
		return p, nil
	}
	const backUpFirst = "make sure that the disk has room for a new full backup, and first run " +
		"`pgrun backup.yml -e type=full`"
	if label := p.findLastFull(); label != "" {
		return p, runner.Refusing("%s is the last full backup in %s", label, of.Title).
			Because("without it, the cluster could not be restored from there").Next(backUpFirst)
	}
	if p.before, err = readRestorable(ctx, o, has, of.Number); err != nil {
		return p, err
	}
	has.Backups = p.kept
	if p.after, err = readRestorable(ctx, o, has, of.Number); err != nil {
		return p, err
	}
	if findEnd(p.after) < findEnd(p.before) {
		return p, runner.Refusing("%s could no longer be restored to its newest moment", of.Title).
			Because("a restore to %s needs %s. The other backups lack files or WAL, or belong to an abandoned timeline or to "+
				"former data", formatTime(findEnd(p.before)), describeLabels(p.deleted)).
			Next(backUpFirst)
	}
	return p, nil
}

func readRestorable(ctx context.Context, o *runner.Observer, has repo.Stanza, number int) ([]repo.Period, error) {
	periods, err := has.ReadPeriods(ctx, o, repo.Of(o.View), number)
	return slices.DeleteFunc(periods, func(p repo.Period) bool { return p.Missing != "" }), err
}

// findEnd returns the newest moment of the periods, or 0.
func findEnd(periods []repo.Period) (end int64) {
	for _, p := range periods {
		end = max(end, p.Until)
	}
	return end
}

// subtractPeriods returns the parts of before that after lacks. Both are in the order of time.
func subtractPeriods(before, after []repo.Period) (lost []repo.Period) {
	for _, rest := range before {
		isLeft := true
		for _, stays := range after {
			if !isLeft || stays.Until < rest.From || stays.From > rest.Until {
				continue
			}
			if stays.From > rest.From {
				lost = append(lost, repo.Period{From: rest.From, Until: stays.From})
			}
			rest.From, isLeft = stays.Until, stays.Until < rest.Until
		}
		if isLeft {
			lost = append(lost, rest)
		}
	}
	return lost
}

// listLosses returns the spans of time that can no longer be restored, for a sentence.
func (p plan) listLosses() (losses []string) {
	for _, lost := range subtractPeriods(p.before, p.after) {
		losses = append(losses, fmt.Sprintf("from %s to %s", formatTime(lost.From), formatTime(lost.Until)))
	}
	current, seen := listLabels(p.has.CurrentBackups(p.Number)), map[repo.Place]bool{}
	for _, b := range p.deleted { // of the data before a major upgrade, or before a clone was refreshed
		oldest, isKept := p.findOldestKept(b.Database)
		if seen[b.Database] || slices.Contains(current, b.Label) || isKept && oldest.Label < b.Label {
			continue
		}
		seen[b.Database] = true
		until := "its end"
		if isKept {
			until = formatTime(oldest.Timestamp.Stop)
		}
		losses = append(losses, fmt.Sprintf("of the former data (PostgreSQL %d) from %s to %s", p.has.Major(b),
			formatTime(b.Timestamp.Stop), until))
	}
	return losses
}

func (s selection) findOldestKept(of repo.Place) (repo.Backup, bool) {
	for _, b := range s.kept {
		if b.Database == of {
			return b, true
		}
	}
	return repo.Backup{}, false
}

// warnOfLosses names what the operator gives up.
func (p plan) warnOfLosses(t *runner.Target) {
	if losses := p.listLosses(); len(losses) > 0 {
		t.Warn("without these backups, %s cannot restore the moments %s", p.Title, strings.Join(losses, ", and "))
	}
	if len(p.kept) > 0 && p.kept[0].Error {
		t.Warn("%s, the oldest backup that stays in %s, has page checksum errors. A restore from it has the damaged pages",
			p.kept[0].Label, p.Title)
	}
}

// findDamageRisk returns a refusal if only damaged backups would stay in place of a sound one, or else nil.
func (p plan) findDamageRisk() *advice.Problem {
	isSound := func(b repo.Backup) bool { return !b.Error }
	sound := retention.FilterBackups(p.deleted, isSound)
	if len(sound) == 0 || slices.ContainsFunc(p.kept, isSound) {
		return nil
	}
	return runner.Refusing("all backups that stay in %s have page checksum errors", p.Title).
		Because("%s has none, and may have the only good copy of the damaged pages", sound[len(sound)-1].Label).
		Next("first repair the damage and take a full backup; to see how, run `pgrun status`")
}

// describeRest says what the repository keeps.
func (p plan) describeRest() string {
	var spans []string
	for _, period := range p.after {
		spans = append(spans, fmt.Sprintf("from %s to %s", formatTime(period.From), formatTime(period.Until)))
	}
	text := fmt.Sprintf("%s keeps %d of %d backups", p.Title, len(p.kept), len(p.kept)+len(p.deleted))
	if len(spans) > 0 {
		text += ", and can restore the moments " + strings.Join(spans, ", and ")
	}
	if len(p.listLosses()) == 0 {
		text += ": no moment is lost"
	}
	return text
}

// estimateSize returns the bytes of the deleted backups, and of the WAL from before the oldest backup that stays.
func (p plan) estimateSize(ctx context.Context, r modules.Reader) (int64, error) {
	var size atomic.Int64
	for _, b := range p.deleted {
		size.Add(b.Info.Repository.Delta)
	}
	for _, known := range p.has.Archive {
		if known.Database.Repository != p.Number {
			continue
		}
		end := "G" // after every segment's name
		if oldest, isKept := p.findOldestKept(known.Database); isKept {
			end = oldest.Archive.Start
		} else if !slices.ContainsFunc(p.deleted, func(b repo.Backup) bool { return b.Database == known.Database }) {
			continue
		}
		if err := p.addWAL(ctx, r, "archive/"+p.client.Stanza+"/"+known.ID, end, &size); err != nil {
			return 0, err
		}
	}
	return size.Load(), nil
}

// addWAL adds the size of an archive's segments before end. It lists each directory by itself, since a command's
// output is limited.
func (p plan) addWAL(ctx context.Context, r modules.Reader, archive, end string, size *atomic.Int64) error {
	dirs, err := p.listDir(ctx, r, archive)
	if err != nil {
		return err
	}
	maps.DeleteFunc(dirs, func(dir string, entry dirEntry) bool { return entry.Type != "path" || dir > end })
	listing := walindex.StartListing(ctx, len(dirs))
	defer listing.Stop()
	return listing.ListEach(slices.Collect(maps.Keys(dirs)), func(ctx context.Context, dir string) error {
		files, err := p.listDir(ctx, r, archive+"/"+dir)
		for name, file := range files {
			if name < end {
				size.Add(file.Size)
			}
		}
		return err
	})
}

type dirEntry struct {
	Type string
	Size int64
}

func (p plan) listDir(ctx context.Context, r modules.Reader, dir string) (entries map[string]dirEntry, _ error) {
	result, err := r.Query(ctx, p.client.Command(time.Minute, "repo-ls", fmt.Sprint("--repo=", p.Number),
		"--output=json", dir))
	if err != nil {
		return nil, repo.Explain(err)
	}
	if err := json.Unmarshal(result.Stdout, &entries); err != nil {
		return nil, fmt.Errorf("pgbackrest repo-ls: %w", err)
	}
	delete(entries, ".")
	return entries, nil
}

// maxLabels keeps a message readable if there is a backup every hour.
const maxLabels = 8

// describeLabels names backups. Of many, it counts those that depend on a full one in the list.
func describeLabels(backups []repo.Backup) string {
	if len(backups) <= maxLabels {
		return strings.Join(listLabels(backups), ", ")
	}
	var parts []string
	for len(backups) > 0 {
		first, count := backups[0].Label, 1
		for count < len(backups) && !retention.IsFull(backups[count]) {
			count++
		}
		if count > 1 {
			first += fmt.Sprintf(" (dependent backups: %d)", count-1)
		}
		parts, backups = append(parts, first), backups[count:]
	}
	return strings.Join(parts, ", ")
}

func formatTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

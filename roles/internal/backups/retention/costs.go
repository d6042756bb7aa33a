package retention

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// repoConfig is what pgbackrest.conf says about one repository.
type repoConfig struct {
	location location
	policy   policy
}

// location identifies a repository, whose number changes when an earlier one is removed.
type location struct{ host, endpoint, bucket, path string }

// policy is a repository's retention. 0 keeps everything.
type policy struct {
	isByTime   bool // full is in days
	full, diff int
}

var repoLine = regexp.MustCompile(`^repo(\d+)-([a-z0-9-]+)=(.*)`)

// parseRepos returns the repositories by number, with the options that hold for the expiry after a backup.
func parseRepos(text string) map[int]repoConfig {
	repos, section := map[int]repoConfig{}, ""
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "[") {
			section = strings.TrimSpace(line)
		}
		found := repoLine.FindStringSubmatch(line)
		if found != nil && (section == "[global]" || section == "[global:backup]") {
			number, _ := strconv.Atoi(found[1]) // only digits match
			repos[number] = repos[number].withOption(found[2], found[3])
		}
	}
	return repos
}

func (c repoConfig) withOption(name, text string) repoConfig {
	switch number, _ := strconv.Atoi(text); name {
	case "host":
		c.location.host = text
	case "s3-endpoint":
		c.location.endpoint = text
	case "s3-bucket":
		c.location.bucket = text
	case "path":
		c.location.path = text
	case "retention-full-type":
		c.policy.isByTime = text == "time"
	case "retention-full":
		c.policy.full = number
	case "retention-diff":
		c.policy.diff = number
	}
	return c
}

// describe returns where the repository is, and the key that puts it there.
func (l location) describe(e *costrule.Estimate) (place, key string) {
	switch {
	case l.host != "":
		return "on " + l.host, "groups.backup"
	case l.bucket != "":
		return "in S3", e.ChooseKey("pgbackrest.s3", "pgbackrest.s3")
	case e.Host.In(runner.Backups):
		return "on " + e.Host.Name, "pgbackrest.folder"
	}
	return "in the shared directory", "pgbackrest.shared_folder"
}

// MeasureLoss adds the backups that are deleted or given up if the wanted pgbackrest.conf replaces the present one.
// It reads the repositories only if there may be such backups.
func MeasureLoss(ctx context.Context, e *costrule.Estimate, present, wanted string) {
	read := sync.OnceValue(func() repo.Stanza {
		ctx, cancel := context.WithTimeout(ctx, costrule.Timeout*2/3) // leaves time to report the loss without numbers
		defer cancel()
		stanza, _ := repo.Read(ctx, e, repo.Of(e.View)) // each repository's state tells whether it was read
		return stanza
	})
	before, after := parseRepos(present), map[location]policy{}
	for _, c := range parseRepos(wanted) {
		after[c.location] = c.policy
	}
	for _, number := range slices.Sorted(maps.Keys(before)) {
		old := before[number]
		place, key := old.location.describe(e)
		next, isKept := after[old.location]
		if !isKept && old.location.bucket != "" && !e.Host.In("postgres") {
			continue // another backup host may take over S3; the database hosts know
		}
		if !isKept {
			e.Add(costrule.Item{Key: key, Text: listHoldings(read(), number, place).describeAbandonment()})
			next = findSuccessor(after, old)
		}
		if next.isByTime != old.policy.isByTime || isLower(old.policy.full, next.full) {
			listHoldings(read(), number, place).addExpiredFulls(e, old.policy, next)
		}
		if isLower(old.policy.diff, next.diff) {
			listHoldings(read(), number, place).addExpiredDiffs(e, next.diff)
		}
	}
}

// Policy is how long a repository keeps its backups. 0 keeps everything.
type Policy struct{ Days, Full, Diff int }

// FindLongerRetention returns the retention of the present pgbackrest.conf, if the wanted one might delete backups
// sooner.
func FindLongerRetention(present, wanted string) (Policy, bool) {
	for _, old := range parseRepos(present) {
		for _, next := range parseRepos(wanted) {
			was, now := old.policy, next.policy
			switch isShorter := was.isByTime != now.isByTime || isLower(was.full, now.full) || isLower(was.diff, now.diff); {
			case was.full == 0 || now.full == 0 || !isShorter: // a backup host's repository has its retention there
			case was.isByTime:
				return Policy{Days: was.full, Diff: was.diff}, true
			default:
				return Policy{Full: was.full, Diff: was.diff}, true
			}
		}
	}
	return Policy{}, false
}

// findSuccessor returns the policy of the repository to which the backups may have been moved, or else the old one.
func findSuccessor(after map[location]policy, old repoConfig) policy {
	for l, p := range after {
		if l.host == old.location.host && l.bucket == old.location.bucket {
			return p
		}
	}
	return old.policy
}

func isLower(before, after int) bool { return after > 0 && (before == 0 || after < before) }

// holdings are the backups of one repository, oldest first.
type holdings struct {
	place   string
	backups []repo.Backup
	isKnown bool
}

func listHoldings(s repo.Stanza, number int, place string) holdings {
	state := s.Of(number)
	return holdings{
		place: place, isKnown: state.Number == number && state.Err() == nil,
		backups: FilterBackups(s.Backups, func(b repo.Backup) bool { return b.Database.Repository == number }),
	}
}

func (h holdings) describeAbandonment() string {
	text := "stops using the repository " + h.place
	switch {
	case !h.isKnown:
		return text + ", with an unknown number of backups"
	case len(h.backups) == 0:
		return text + ", which has no backups"
	}
	return text + ", with " + cost.FormatCount(len(h.backups), "backup") + ", " + formatDates(h.backups)
}

// countExpired returns how many of the oldest full backups are gone after the next full backup. By time, pgBackRest
// keeps the newest one that ended before the period, since a restore to the period's start needs it.
func (p policy) countExpired(fulls []repo.Backup) int {
	if p.full <= 0 {
		return 0
	}
	if !p.isByTime {
		return max(0, len(fulls)+1-p.full)
	}
	start := time.Now().UTC().AddDate(0, 0, -p.full)
	return max(0, len(FilterBackups(fulls, func(b repo.Backup) bool { return b.End().Before(start) }))-1)
}

func (h holdings) addExpiredFulls(e *costrule.Estimate, before, after policy) {
	key, when := "pgbackrest.keep_full", "by the next full backup"
	if after.isByTime {
		key, when = "pgbackrest.keep_days", "after the next backup"
	}
	if !e.HasChanged(key) {
		key = e.ChooseKey("pgbackrest.keep_", key)
	}
	fulls := FilterBackups(h.backups, IsFull)
	switch count := after.countExpired(fulls); {
	case !h.isKnown || count > before.countExpired(fulls):
		e.Add(costrule.Item{Key: key, Text: h.describeExpiry(fulls[:count], "full backup", when)})
	case before.isByTime == after.isByTime && len(fulls) > 0:
		e.Add(costrule.Item{Key: key, Text: "deletes the backups " + h.place + " sooner, but none yet"})
	}
}

// addExpiredDiffs follows pgBackRest in counting full backups too, and the next backup.
func (h holdings) addExpiredDiffs(e *costrule.Estimate, keep int) {
	counted := FilterBackups(h.backups, func(b repo.Backup) bool { return b.Type != "incr" })
	expired := slices.DeleteFunc(counted[:max(0, len(counted)+1-keep)], IsFull)
	if !h.isKnown || len(expired) > 0 {
		e.Add(costrule.Item{
			Key:  e.ChooseKey("pgbackrest.options", "pgbackrest.options"),
			Text: h.describeExpiry(expired, "differential backup", "by the next differential backup"),
		})
	}
}

func (h holdings) describeExpiry(expired []repo.Backup, noun, when string) string {
	if !h.isKnown {
		return "may delete an unknown number of backups " + h.place + ", where the repository cannot be read"
	}
	text := fmt.Sprintf("deletes %s %s, %s, ", cost.FormatCount(len(expired), noun), h.place, formatDates(expired))
	isGone := map[string]bool{}
	for _, b := range expired {
		isGone[b.Label] = true
	}
	for _, b := range h.backups {
		if isGone[b.Prior] {
			isGone[b.Label] = true
		}
	}
	if dependent := len(isGone) - len(expired); dependent > 0 {
		text += "and " + cost.FormatCount(dependent, "dependent backup") + ", "
	}
	return text + when
}

func formatDates(backups []repo.Backup) string {
	first, last := backups[0].End().UTC(), backups[len(backups)-1].End().UTC()
	return strings.Join(slices.Compact([]string{first.Format(time.DateOnly), last.Format(time.DateOnly)}), " to ")
}

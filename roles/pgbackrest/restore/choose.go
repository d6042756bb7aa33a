package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// begins returns the backup from which the data is made.
func (t target) begins(has repo.Stanza) (repo.Backup, error) {
	if len(has.Backups) == 0 {
		return repo.Backup{}, runner.Refusing("there is no backup to restore").
			Next("if there should be one, see whether the disk of the repository is mounted")
	}
	if t.at.After(time.Now()) {
		return repo.Backup{}, runner.Refuse("%s is in the future", t.text)
	}
	if t.set != "" {
		return t.named(has)
	}
	for _, b := range slices.Backward(has.Backups) {
		if t.leads(b) && t.follows(b) {
			return b, nil
		}
	}
	return repo.Backup{}, runner.Refusing("the oldest backup ended at %s, and none leads to %s",
		has.Backups[0].End().UTC().Format(time.RFC3339), t.text).Because("no data of that moment is left")
}

// named returns the backup that the operator has chosen.
func (t target) named(has repo.Stanza) (repo.Backup, error) {
	i := slices.IndexFunc(has.Backups, func(b repo.Backup) bool { return b.Label == t.set })
	if i < 0 {
		return repo.Backup{}, runner.Refuse("there is no backup %s: %s", t.set, repo.Lists)
	}
	if t.kind != "immediate" && !t.leads(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the cluster was restored since the backup %s to a moment before it, so "+
			"that it does not lead to %s", t.set, t.text).Next("leave set out, or write it without another target")
	}
	if !t.follows(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the backup %s ended after that moment", t.set).
			Next("name an older one, or leave set out")
	}
	return has.Backups[i], nil
}

// follows reports whether the target is after the end of a backup. Nobody knows that of an xid or a
// name before the WAL is replayed, but it was there when the restore began.
func (t target) follows(b repo.Backup) bool {
	switch t.kind {
	case "time":
		return b.End().Before(t.at)
	case "lsn":
		return repo.Position(b.LSN.Stop) <= repo.Position(t.value)
	case "xid", "name":
		return t.began.IsZero() || b.End().Before(t.began)
	}
	return true
}

// options are those of pgBackRest. The action is what the server does at the target.
func (t target) options(from repo.Backup, action string) []string {
	options := []string{"--type=" + t.kind, "--set=" + from.Label, fmt.Sprintf("--repo=%d", from.Database.Repository)}
	if t.value != "" {
		options = append(options, "--target="+t.value)
	}
	if t.timeline != "" && t.kind != "immediate" { // which follows that of the backup
		options = append(options, "--target-timeline="+t.timeline)
	}
	if t.kind != "default" {
		options = append(options, "--target-action="+action)
	}
	return options
}

// best returns the backup from which the data is made. It passes over one with page checksum errors if an older
// one has none, and leads to the same data.
func (t target) best(ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza) (repo.Backup, error) {
	newest, err := t.begins(has)
	if err != nil {
		return newest, err
	}
	// A name may have been used before, and PostgreSQL stops at the first restore point that has it.
	if !newest.Error || t.set != "" || t.kind == "name" {
		return newest, nil
	}
	for _, b := range slices.Backward(has.Backups) {
		if !t.replaces(has, b, newest) {
			continue
		}
		timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
		joins, err := has.Joins(ctx, r, c, b, newest, timeline)
		if runner.IsRefused(err) { // one of them is not on the way to the target
			continue
		}
		if err != nil {
			return newest, err
		}
		if joins {
			return b, nil
		}
		break // older ones need the same WAL
	}
	return newest, nil
}

// replaces reports whether a backup could take the place of a damaged one, if no WAL is missing.
func (t target) replaces(has repo.Stanza, b, damaged repo.Backup) bool {
	return !b.Error && t.leads(b) && t.follows(b) && has.SameCluster(b, damaged)
}

// damage says what page checksum errors mean for a restore from this backup, "" if nothing.
func (t target) damage(has repo.Stanza, from repo.Backup) string {
	if from.Error {
		return fmt.Sprintf("the backup %[1]s has page checksum errors, so the restored data may have damaged pages: "+
			"check it with pg_amcheck. `sudo -u postgres pgbackrest info --stanza=%[2]s --set=%[1]s` on a database "+
			"host names the files. To begin with another backup, write -e set=LABEL", from.Label, has.Name)
	}
	newest, err := t.begins(has)
	if err != nil {
		return ""
	}
	if !newest.Error {
		return ""
	}
	return fmt.Sprintf("the backup %s has page checksum errors: the restore begins with %s, which has none, "+
		"and replays more WAL", newest.Label, from.Label)
}

func (j *job) warnOfDamage() {
	if damage := j.target.damage(j.has, j.from); damage != "" {
		j.Warn("%s", damage)
	}
}

// despiteDamage returns the options with which pgBackRest restores a backup that has page checksum errors. From 2.60
// on it stops at such a file; earlier versions refuse the option.
func despiteDamage(ctx context.Context, r modules.Reader, from repo.Backup) ([]string, error) {
	if !from.Error {
		return nil, nil
	}
	version, err := apt.InstalledVersion(ctx, r, "pgbackrest")
	if err != nil {
		return nil, err
	}
	if apt.Older(version, "2.60") {
		return nil, nil
	}
	return []string{"--no-checksum-page-error"}, nil
}

func (j *job) refuseGap(ctx context.Context) error {
	// The members have stopped, and may archive only now what is missing. refuseShort looks at the end.
	if (j.needsAll() || j.Check) && Leader(ctx, j, j.View) == "" {
		return nil
	}
	timeline, _ := strconv.Atoi(j.target.timeline) // 0 for the newest
	if err := j.has.RefuseLostHistory(ctx, j, repo.Of(j.View), j.from, timeline); err != nil {
		return err
	}
	return j.target.refuseGap(ctx, j, repo.Of(j.View), j.has, j.from)
}

// refuseLateGap looks again after the copy, which may have taken hours, while the cluster still serves: what
// was archived meanwhile may come after a gap. The next run copies from a later backup.
func (j *job) refuseLateGap(ctx context.Context) error {
	err := j.refuseGap(ctx)
	if runner.IsRefused(err) { // and not if the repository does not answer
		err = errors.Join(err, j.Ensure(ctx, modules.File{Path: j.mark("copied"), Absent: true}))
	}
	return err
}

// refuseGap refuses a restore of all that was archived if segments are missing in between: PostgreSQL would
// end there and say nothing. It refuses a moment after the gap too, which the restore would not reach after the
// whole copy. Any other target may be before the gap, and the restore fails if it is not.
func (t target) refuseGap(
	ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup,
) error {
	if t.kind != "default" && t.kind != "time" || t.incomplete {
		return nil
	}
	var gap string
	var until time.Time
	for range 4 { // hosts archive several segments at once, so a later one may arrive first
		var err error
		if gap, until, err = t.gap(ctx, r, c, has, from); err != nil || gap == "" {
			return err
		}
		if err := modules.Pause(ctx, 5*time.Second); err != nil {
			return err
		}
	}
	if t.kind == "time" {
		if until.IsZero() {
			return runner.Refusing("the archive lacks the segment %s, the first that the backup %s needs", gap, from.Label).
				Next("begin with another backup: add -e set=LABEL (%s)", repo.Lists)
		}
		return runner.Refusing("the archive lacks the segment %s, so the backup %s can be brought only to a moment "+
			"before %s", gap, from.Label, until.UTC().Format(time.RFC3339)).
			Next("name an earlier moment, or one after the end of a later backup")
	}
	return runner.Refusing("the archive lacks the segment %s, but has later ones", gap).
		Because("the restored data would end there, and everything since would be lost").
		Next("if the cluster works, run backup.yml and then this again").
		Next("if a member is down, it may have that WAL: start it, and it archives that").
		Next("to go only as far as the WAL has no gap, write -e latest=incomplete in place of latest=true")
}

// gap returns the first missing segment if the target is behind it, and when the one before that was archived.
func (t target) gap(
	ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup,
) (missing string, until time.Time, err error) {
	timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
	missing, until, err = has.Gap(ctx, r, c, from, timeline)
	if t.kind != "time" {
		return missing, until, err
	}
	if runner.IsRefused(err) { // the moment may be before the timeline that does not follow
		return "", until, nil
	}
	if !t.at.After(until.Add(clocksDiffer)) {
		missing = ""
	}
	return missing, until, err
}

// clocksDiffer is by how much the clocks of a database host and of a repository may.
const clocksDiffer = time.Minute

// resume goes on with the backup that an earlier run has copied, though there may be a newer one: another copy
// can take hours. The data is copied again if that backup has expired, if WAL is missing since then, or if the cluster
// leads again.
func (j *job) resume(ctx context.Context) error {
	if j.plan == nil { // the marks are of a restore that is over
		return nil
	}
	if restored, err := modules.Lookup(ctx, j, j.restored()); err != nil || restored == nil { // it may be in its place
		return err
	}
	label, err := j.ReadFile(ctx, j.mark("copied"), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	newest := j.from
	if i := slices.IndexFunc(j.has.Backups, func(b repo.Backup) bool { return b.Label == string(label) }); i >= 0 {
		j.from = j.has.Backups[i]
		if good, err := j.continues(ctx); err != nil || good {
			return err
		}
	} else if j.outlivesRepository(ctx) {
		return nil
	}
	j.from = newest
	return j.Ensure(ctx, modules.File{Path: j.mark("copied"), Absent: true})
}

// continues reports whether the WAL since the copied backup leads on from that data.
func (j *job) continues(ctx context.Context) (bool, error) {
	promoted, err := modules.Lookup(ctx, j, j.mark("promoted"))
	// Somebody started the members, and theirs may be the same new timeline.
	if err != nil || promoted != nil && Leader(ctx, j, j.View) != "" {
		return false, err
	}
	err = j.refuseGap(ctx)
	if runner.IsRefused(err) {
		return false, nil
	}
	return err == nil, err
}

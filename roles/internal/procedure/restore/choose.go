package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/runner"
)

// findBackup returns the backup to restore from.
func (t target) findBackup(has repo.Stanza) (repo.Backup, error) {
	if len(has.Backups) == 0 {
		return repo.Backup{}, runner.Refusing("there is no backup to restore").
			Next("if there should be one, check that the repository's disk is mounted")
	}
	if t.at.After(time.Now()) {
		return repo.Backup{}, runner.Refusing("%s is in the future", t.text)
	}
	if t.set != "" {
		return t.namedBackup(has)
	}
	for _, b := range slices.Backward(has.Backups) {
		if t.descendsFrom(b) && t.isAfterBackup(b) {
			return b, nil
		}
	}
	return repo.Backup{}, runner.Refusing("no backup can be recovered to %s", t.text).
		Because("the oldest backup ended at %s, and the repositories in the inventory have no older backup",
			has.Backups[0].End().UTC().Format(time.RFC3339)).
		Next("if the backup host has been replaced since, copy the older backups from the former host as described in " +
			"docs/backups.md#replace-the-backup-host")
}

// namedBackup returns the backup that the operator has chosen.
func (t target) namedBackup(has repo.Stanza) (repo.Backup, error) {
	i := slices.IndexFunc(has.Backups, func(b repo.Backup) bool { return b.Label == t.set })
	if i < 0 {
		return repo.Backup{}, runner.Refusing("there is no backup %s", t.set).
			Next("to list the backups, run `sudo -u postgres pgbackrest info --stanza=%s` on a database host", has.Name)
	}
	if t.kind != "immediate" && !t.descendsFrom(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the backup %s does not lead to %s", t.set, t.text).
			Because("after that backup, the cluster was restored to an earlier point").
			Next("omit -e set=LABEL").Next("or, to restore to the end of that backup, omit the target")
	}
	if !t.isAfterBackup(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the backup %s ended after the target", t.set).
			Next("name an older backup, or omit -e set=LABEL")
	}
	return has.Backups[i], nil
}

// isAfterBackup reports whether the recovery target is after the end of backup b.
func (t target) isAfterBackup(b repo.Backup) bool {
	// The position of an xid or a restore point is unknown until the WAL is replayed. For those targets, accept any backup
	// that ended before the restore began.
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

// restoreOptions returns pgBackRest's options. action is the recovery target action.
func (t target) restoreOptions(from repo.Backup, action string) []string {
	options := []string{"--type=" + t.kind, "--set=" + from.Label, fmt.Sprintf("--repo=%d", from.Database.Repository)}
	if t.value != "" {
		options = append(options, "--target="+t.value)
	}
	if t.timeline != "" && t.kind != "immediate" { // immediate stays on the backup's timeline
		options = append(options, "--target-timeline="+t.timeline)
	}
	if t.kind != "default" {
		options = append(options, "--target-action="+action)
	}
	return options
}

// bestBackup returns the backup to restore from. It skips a backup with page checksum errors if an older, undamaged
// backup leads to the same data.
func (t target) bestBackup(ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza) (repo.Backup, error) {
	newest, err := t.findBackup(has)
	if err != nil {
		return newest, err
	}
	if err := newest.RefuseOldReader(ctx, r); err != nil {
		return newest, err
	}
	// A name may have been used before, and PostgreSQL stops at the first restore point with that name.
	if !newest.Error || t.set != "" || t.kind == "name" {
		return newest, nil
	}
	for _, b := range slices.Backward(has.Backups) {
		if !t.canSubstitute(has, b, newest) {
			continue
		}
		timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
		joins, err := has.Joins(ctx, r, c, b, newest, timeline)
		if runner.IsRefused(err) { // one of the two is not on the path to the target
			continue
		}
		if err != nil {
			return newest, err
		}
		if joins {
			return b, nil
		}
		break // older backups need the same WAL
	}
	return newest, nil
}

// canSubstitute reports whether b could be used instead of a damaged backup, provided that no WAL is missing.
func (t target) canSubstitute(has repo.Stanza, b, damaged repo.Backup) bool {
	return !b.Error && t.descendsFrom(b) && t.isAfterBackup(b) && has.SameCluster(b, damaged)
}

// damageWarning returns a warning about page checksum errors for a restore from this backup, or "".
func (t target) damageWarning(has repo.Stanza, from repo.Backup) string {
	if from.Error {
		return fmt.Sprintf("the backup %[1]s has page checksum errors, so the restored data may have damaged pages. Check "+
			"the data with pg_amcheck. To start from another backup, add -e set=LABEL. To list the damaged files, run `sudo "+
			"-u postgres pgbackrest info --stanza=%[2]s --set=%[1]s` on a database host", from.Label, has.Name)
	}
	newest, err := t.findBackup(has)
	if err != nil {
		return ""
	}
	if !newest.Error {
		return ""
	}
	return fmt.Sprintf("the backup %s has page checksum errors: the restore starts from %s, which has none, and "+
		"replays more WAL", newest.Label, from.Label)
}

func (j *job) warnOfDamage() {
	if damage := j.target.damageWarning(j.stanza, j.from); damage != "" {
		j.Warn("%s", damage)
	}
}

func (j *job) refuseGap(ctx context.Context) error {
	// The members have stopped and may still archive the missing WAL. refuseTruncated checks the end later.
	if (j.needsAllWAL() || j.Check) && restorekit.FindLeader(ctx, j, j.View) == "" {
		return nil
	}
	if err := j.refuseLostHistory(ctx); err != nil {
		return err
	}
	return j.target.refuseGap(ctx, j, repo.Of(j.View), j.stanza, j.from)
}

func (j *job) refuseLostHistory(ctx context.Context) error {
	timeline, _ := strconv.Atoi(j.target.timeline) // 0 for the newest
	return j.stanza.RefuseLostHistory(ctx, j, j.repoClient(), j.from, timeline)
}

// refuseLateGap checks the archive for gaps again after the backup is copied, while the cluster still serves clients.
// Copying may take hours, and a gap may have appeared meanwhile. After a refusal, the next run copies a later backup.
func (j *job) refuseLateGap(ctx context.Context) error {
	if !j.canDetectTruncation() || j.isOtherCluster && j.target.isFullRecovery() {
		ctx = walindex.Afresh(ctx) // nothing else would notice a segment that was deleted during the copy
	}
	err := j.refuseGap(ctx)
	if runner.IsRefused(err) { // keep the copy if the repository is merely unreachable
		err = errors.Join(err, j.discardCopy(ctx))
	}
	return err
}

// refuseGap refuses a restore if WAL segments are known to be missing between the backup and the recovery target.
//
// Gauge: the directories of the archive that are listed.
func (t target) refuseGap(
	ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup,
) error {
	// A restore to the end of the archive would silently stop at the gap. A restore to a time after the gap would fail,
	// but only after copying the whole backup. Other kinds of target may lie before the gap, so they are accepted.
	if t.kind != "default" && t.kind != "time" || t.incomplete {
		return nil
	}
	var gap string
	var until time.Time
	for range 4 { // hosts archive several segments at once, so a later one may arrive first
		var err error
		if gap, until, err = t.findGap(ctx, r, c, has, from); err != nil || gap == "" {
			return err
		}
		if err := modules.Pause(ctx, 5*time.Second); err != nil {
			return err
		}
	}
	if t.kind == "time" {
		if until.IsZero() {
			return runner.Refusing("the archive lacks the segment %s, the first that the backup %s needs", gap, from.Label).
				Next("to start from another backup, add -e set=LABEL (%s)", repo.Lists)
		}
		return runner.Refusing("the archive lacks the segment %s", gap).
			Because("the backup %s can be restored only to a time before %s", from.Label, until.UTC().Format(time.RFC3339)).
			Next("name an earlier time, or a time after the end of a later backup")
	}
	return runner.Refusing("the archive lacks the segment %s, but has later ones", gap).
		Because("the restored data would end at the gap, and all later writes would be lost").
		Next("if the cluster works, run `pgrun backup.yml`; then run this again").
		Next("or, if a member is down, start that member, so that it archives any WAL that it still has").
		Next("or, to restore only up to the gap, use -e latest=incomplete in place of latest=true")
}

// warnOfGap says what -e latest=incomplete loses.
func (j *job) warnOfGap(ctx context.Context) {
	if !j.target.incomplete {
		return
	}
	switch gap, until, err := j.target.findGap(ctx, j, j.repoClient(), j.stanza, j.from); {
	case err != nil:
		j.Warn("accepted by -e latest=incomplete: the restored data may end early (%v)", err)
	case gap != "":
		j.Warn("accepted by -e latest=incomplete: the archive lacks the segment %s, so all that was written after about %s "+
			"is lost", gap, cmp.Or(until, j.from.End()).UTC().Format(time.RFC3339))
	}
}

// findGap returns the first missing segment before the target, and the time at which the preceding segment was
// archived.
func (t target) findGap(
	ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup,
) (missing string, until time.Time, err error) {
	timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
	missing, until, err = has.GapBefore(ctx, r, c, from, timeline, repo.Limit{Time: t.at})
	if t.kind != "time" {
		return missing, until, err
	}
	if runner.IsRefused(err) { // the target time may be before the timeline branched off
		return "", until, nil
	}
	if !t.at.After(until.Add(maxClockSkew)) {
		missing = ""
	}
	return missing, until, err
}

// maxClockSkew is the tolerated clock difference between a database host and a repository.
const maxClockSkew = time.Minute

// resumeCopy continues with the backup that an earlier run copied. Copying can take hours, so a newer backup is no
// reason to start over. It does start over if the copied backup has expired, if later WAL is missing, or if the cluster
// has a leader again.
func (j *job) resumeCopy(ctx context.Context) error {
	if j.plan == nil { // any markers belong to a finished restore
		return nil
	}
	// it may already have been moved into place
	if restored, err := modules.Lookup(ctx, j, j.restoredDir()); err != nil || restored == nil {
		return err
	}
	label, err := j.readCopiedLabel(ctx)
	if label == "" {
		return err
	}
	newest := j.from
	if i := slices.IndexFunc(j.stanza.Backups, func(b repo.Backup) bool { return b.Label == label }); i >= 0 {
		j.from = j.stanza.Backups[i]
		if good, err := j.canReuseCopy(ctx); err != nil || good {
			return err
		}
	} else if j.shouldKeepUnlistedCopy(ctx) {
		return nil
	}
	j.from = newest
	return j.discardCopy(ctx)
}

// canReuseCopy reports whether the archive still has the WAL needed to recover the backup that an earlier run copied.
func (j *job) canReuseCopy(ctx context.Context) (bool, error) {
	isPromoted, err := j.mayBePromoted(ctx)
	if err != nil {
		return false, err
	}
	// The members were started meanwhile, and may use the same new timeline number.
	if isPromoted && restorekit.FindLeader(ctx, j, j.View) != "" {
		return false, nil
	}
	err = j.refuseGap(ctx)
	if runner.IsRefused(err) {
		return false, nil
	}
	return err == nil, err
}

// readCopiedLabel returns the backup that has been copied or that the unit is copying, or "".
func (j *job) readCopiedLabel(ctx context.Context) (string, error) {
	pending, err := modules.ReadText(ctx, j, j.markerPath("copied"+pendingSuffix))
	if err != nil {
		return "", err
	}
	unit, err := j.Unit(ctx, restorekit.CopyUnit)
	if err != nil {
		return "", err
	}
	if unit.Running() && pending != "" {
		return pending, nil
	}
	return modules.ReadText(ctx, j, j.markerPath("copied"))
}

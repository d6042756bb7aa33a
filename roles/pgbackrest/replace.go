package pgbackrest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

// ensureRestorable takes a backup if a restore from one of this host's repositories would not reach the present. A
// repository that was copied from another host lacks the WAL since. That gap shows only after the archive check has
// added a later segment. The digest is recorded last, so that the run after an interrupted one repeats both.
//
// Gauge: the listing of the archive.
func (r *Role) ensureRestorable(ctx context.Context, t *runner.Target, digest string) error {
	var has repo.Stanza
	known, err := t.Known(ctx, "the backups", func(ctx context.Context) (err error) {
		has, err = repo.Read(ctx, t, repo.Of(t.View))
		return err
	})
	if err != nil || !known || has.Status.Lock.Backup.Held { // the next run looks at the backup that is running
		return err
	}
	kind, why, err := r.findNeededBackup(ctx, t.Observer, has)
	if err != nil {
		return err
	}
	if kind != "" {
		t.Warn("%s", why)
		if err := r.takeBackup(ctx, t, kind, true); err != nil {
			return err
		}
	}
	record := func(ctx context.Context, h modules.Host) error {
		if kind != "" {
			if err := r.verifyRestorable(ctx, t.Observer); err != nil {
				return err
			}
		}
		return h.WriteFile(ctx, modules.Content{
			Path: layoutOf(t.View).checkedDigestPath(), Data: []byte(digest), Attributes: modules.Root(0o600),
		})
	}
	return t.Ensure(ctx, modules.Always("a restore reaches the present", modules.Change{
		Label:   modules.VerbWait.Of("for the check that a restore reaches the present"),
		Summary: "tested", Waits: true, Apply: record,
	}))
}

// mayLackWAL reports whether one of this host's repositories has a gap, or ends before the leader's WAL. A host that
// returns to the inventory has missed WAL, although its configuration has passed the archive check.
func (r *Role) mayLackWAL(ctx context.Context, t *runner.Target) bool {
	if parseRequest(t.Given).HasTarget {
		return false // a restore takes a backup anyway, and does not wait for it
	}
	members := backupstatus.Members(ctx, t, t.View)
	leader, timeline := backupstatus.Leader(members)
	if leader == "" {
		return false
	}
	client, at := repo.Of(t.View), uint64(max(members.Nodes[leader].WAL.Location, 0))
	has, _ := repo.Read(ctx, t, client) // status reports what cannot be read
	return !has.Status.Lock.Backup.Held && slices.ContainsFunc(r.backupTargets(t.View), func(p repository) bool {
		if !has.BackedUp(p.number) {
			return false
		}
		if isBehind, _ := has.IsBehind(ctx, t, client, p.number, timeline, at); isBehind {
			return true
		}
		reach, err := has.ReadReach(ctx, t, client, p.number)
		return runner.IsRefused(err) || reach.Missing != ""
	})
}

// retestArchive has the leader archive a segment, after which missing WAL shows as a gap. It returns the digest of the
// configuration, or "" if the segment did not arrive. That ends no run, since the archiver may merely have a backlog.
//
// Bounded: it does not wait for a backlog.
func retestArchive(ctx context.Context, t *runner.Target) (string, error) {
	var failure error
	err := t.Ensure(ctx, modules.Always("the archive reaches the leader's WAL", modules.Change{
		Label:   modules.VerbWait.Of("for the leader's WAL to reach the archive"),
		Summary: "tested", Waits: true, Deadline: t.Patience + pushDeadline,
		Apply: func(ctx context.Context, h modules.Host) error {
			// The timeout is short, since the diagnosis of a broken archiver waits for this.
			failure = runWhenReady(ctx, h, t, pushDeadline, "check", "--archive-timeout=15")
			return ctx.Err()
		},
	}))
	if err != nil {
		return "", err
	}
	if failure != nil {
		t.Warn("the archive is behind the leader, so pgrun cannot tell whether it lacks WAL (%v). Run site.yml again "+
			"when `pgrun status` shows that no WAL is waiting", failure)
		return "", nil
	}
	return configDigest(ctx, t, t.View)
}

func (r *Role) verifyRestorable(ctx context.Context, o *runner.Observer) error {
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return err
	}
	kind, why, err := r.findNeededBackup(ctx, o, has)
	if kind == "" {
		return err
	}
	return modules.Hint(fmt.Errorf("even after a new backup, %s", why), "run `pgrun backup.yml -e type=full`")
}

// findNeededBackup returns the type of the backup after which all of this host's repositories can be restored to the
// present, and why it is needed. The type is "" if they can already.
func (r *Role) findNeededBackup(ctx context.Context, o *runner.Observer, has repo.Stanza) (kind, why string, _ error) {
	for _, p := range r.backupTargets(o.View) {
		if !has.BackedUp(p.number) { // check mode has not taken the first backup
			continue
		}
		last, _ := has.Last(p.number)
		removed, err := repo.Removed(ctx, o, repo.Of(o.View), last)
		if err != nil {
			return "", "", err
		}
		if removed != "" {
			return "full", fmt.Sprintf("%s lacks the files of the backup %s", p, removed), nil
		}
		reach, err := has.ReadReach(ctx, o, repo.Of(o.View), p.number)
		lostHistory, isRefused := errors.AsType[*advice.Problem](err)
		switch {
		case isRefused:
			kind, why = "incr", fmt.Sprintf("no moment before the next backup can be restored from %s, since %v. This run "+
				"takes a backup. Repeat the following for each missing history file: %s", p, lostHistory.What, lostHistory.Steps[1])
		case err != nil:
			return "", "", fmt.Errorf("the WAL in %s cannot be listed: %w", p, err)
		case reach.Until.IsZero():
			return "full", fmt.Sprintf("no backup in %s leads to the present data", p), nil
		case reach.Missing != "":
			kind, why = "incr", fmt.Sprintf("%s lacks the WAL segment %s, so no moment between %s and the next backup can "+
				"be restored from it", p, reach.Missing, reach.Until.UTC().Format(time.RFC3339))
		}
	}
	return kind, why, nil
}

// warnOfFormerHosts names the backup hosts that this database host has archived to until now, and that have left the
// group. No role runs there any more, so their timers would go on, and no restore finds their backups.
func warnOfFormerHosts(ctx context.Context, t *runner.Target) {
	if !t.Host.In("postgres") {
		return
	}
	var former archive.Settings
	text, _ := t.ReadFile(ctx, settingsPath, modules.MaxFile) // a new host has none
	if json.Unmarshal(text, &former) != nil {
		return
	}
	gone := slices.DeleteFunc(slices.Clone(former.Repositories), func(old archive.Repository) bool {
		return !old.Hosted || slices.ContainsFunc(t.Peers(), func(p runner.Peer) bool { return hasTakenOver(p, old) })
	})
	if len(gone) == 0 {
		return
	}
	// The configuration still has the former hosts. What cannot be read counts as unknown.
	has, _ := repo.Read(ctx, t, repo.Of(t.View))
	next := findSuccessor(ctx, t, former.Repositories)
	since, lacksWAL := next.findLack(ctx, t, has)
	for _, old := range gone {
		server := modules.Request{URL: "tcp://" + net.JoinHostPort(old.Host, old.Port), Deadline: 2 * time.Second}
		if _, err := t.Get(ctx, server); err == nil {
			t.Warn("%s", adviseOnFormerHost(t.Cluster, old))
		}
		if moments := describeLostMoments(has, old, gone, since); moments != "" && lacksWAL {
			t.Warn("%s", next.describeLoss(t, old, moments))
		}
	}
}

func (r *Role) showStoredBackups(ctx context.Context, o *runner.Observer) (answer queries.Repository, _ error) {
	names, err := o.ReadDir(ctx, r.Folder+"/backup/"+o.Cluster)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return answer, err
	}
	answer.Directory, answer.HasBackups = r.Folder, slices.ContainsFunc(names, repo.IsLabel)
	if file := findLastSegment(ctx, o, r.archiveDir()+"/"+o.Cluster); file != "" {
		stat, err := o.Lstat(ctx, file)
		if err != nil {
			return answer, err
		}
		answer.Segment, answer.Arrived = path.Base(file)[:segmentLength], stat.ModTime.UTC().Truncate(time.Second)
	}
	return answer, nil
}

const segmentLength, timelineLength = 24, 8 // in a segment's name

var (
	archivedSegment = regexp.MustCompile(`^[0-9A-F]{24}-[0-9a-f]+(\.[a-z0-9]+)?$`)
	doneSegment     = regexp.MustCompile(`^[0-9A-F]{24}\.done$`)
)

// findLastSegment returns the path of the last segment below a directory of an archive, or "". The names of major
// versions, timelines and segments all sort by age.
func findLastSegment(ctx context.Context, r modules.Reader, dir string) string {
	names, _ := r.ReadDir(ctx, dir) // a file has none
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		if archivedSegment.MatchString(name) {
			return dir + "/" + name
		}
		if file := findLastSegment(ctx, r, dir+"/"+name); file != "" {
			return file
		}
	}
	return ""
}

// successor is a backup host that a database host has not archived to yet.
type successor struct {
	runner.Peer // the zero Peer if there is none
	// Repository has no directory if the host could not be asked. Its backups are a copy, or from an earlier time in the
	// inventory.
	queries.Repository
}

// findLack reports whether the successor lacks WAL that has been archived, and since when. The time is zero if none of
// its moments can be restored: it has no backups, or lacks the history of the later timelines.
func (next successor) findLack(ctx context.Context, t *runner.Target, has repo.Stanza) (since time.Time, _ bool) {
	if !next.HasBackups || next.Segment == "" {
		return since, !next.HasBackups
	}
	last, _ := has.Last(0)
	newest := has.NewestSegmentOf(has.Current(last.Database.Repository))
	// The former host may be stopped. A replica also marks segments as done that the leader has yet to archive.
	if newest == "" && rest.Of(t.Host).TakesWrites(ctx, t) {
		names, _ := t.ReadDir(ctx, hostInfoOf(t.Host).Data+"/pg_wal/archive_status")
		for _, name := range names {
			if doneSegment.MatchString(name) {
				newest = max(newest, name[:segmentLength])
			}
		}
	}
	if strings.HasPrefix(newest, next.Segment[:min(timelineLength, len(next.Segment))]) {
		since = next.Arrived
	}
	return since, next.Segment < newest
}

func findSuccessor(ctx context.Context, t *runner.Target, former []archive.Repository) (next successor) {
	hosts := t.Group(group)
	i := slices.IndexFunc(hosts, func(p runner.Peer) bool {
		return !slices.ContainsFunc(former, func(old archive.Repository) bool { return hasTakenOver(p, old) })
	})
	if i < 0 {
		return next
	}
	next.Peer = hosts[i]
	answers, _ := queries.Backups.Ask(ctx, t.Controller) // there are none with --local
	for _, a := range answers {
		if a.Host == next.Name {
			next.Repository = a.Value
		}
	}
	return next
}

// describeLostMoments returns the moments that only a former host can restore, or "" if there are none. Its successor
// has those before since.
func describeLostMoments(has repo.Stanza, old archive.Repository, gone []archive.Repository, since time.Time) string {
	own := slices.IndexFunc(has.Backups, func(b repo.Backup) bool { return b.Database.Repository == old.Number })
	kept := slices.IndexFunc(has.Backups, func(b repo.Backup) bool {
		return !slices.ContainsFunc(gone, func(p archive.Repository) bool { return p.Number == b.Database.Repository })
	})
	until := "the next backup"
	if kept >= 0 {
		until = has.Backups[kept].End().UTC().Format(time.RFC3339)
	}
	switch state := has.Of(old.Number); {
	case state.Number != old.Number || state.Err() != nil:
		if since.IsZero() {
			return "the moments before " + until
		}
	case own < 0 || kept >= 0 && kept < own:
		return ""
	case has.Backups[own].End().After(since):
		since = has.Backups[own].End()
	}
	if kept >= 0 && has.Backups[kept].End().Before(since) {
		return ""
	}
	return fmt.Sprintf("the moments from %s until %s", since.UTC().Format(time.RFC3339), until)
}

// describeLoss says what a former host takes with it, and how to get that into the new repository.
func (next successor) describeLoss(t *runner.Target, old archive.Repository, moments string) advice.Text {
	const manual = "docs/backups.md#replace-the-backup-host"
	loss := fmt.Sprintf("%s can no longer be restored, because their backups stay on the former backup host %s", moments,
		old.Name)
	lack, own := next.Name+" has no copy", ""
	if next.HasBackups {
		lack = fmt.Sprintf("the repository on %s ends with the WAL segment %s", next.Name, next.Segment)
		own = fmt.Sprintf("the backups that %s has now and ", next.Name)
	}
	switch {
	case next.Name == "":
		return advice.Say(loss + ". To keep them, leave that host in the inventory until they have expired")
	case next.Directory == "":
		return advice.Format("%s. Unless you have copied its repository to %s, see %s", loss, next.Name, manual)
	case old.Guest || next.Guest(): // their files have other owners
		return advice.Format("%s. Also, %s. To copy the repository, see %s", loss, lack, manual)
	}
	transfer := fmt.Sprintf("ssh %s sudo tar -C %s -c %s | ssh %s sudo tar -C %[2]s -x", old.Host,
		path.Dir(next.Directory),
		path.Base(next.Directory), next.Address)
	setAside := fmt.Sprintf("ssh %s 'for d in archive backup; do sudo mv -T %s/$d/%s %[2]s/$d.unused-$(date +%%s) || "+
		"exit; done'", next.Address, next.Directory, t.Cluster)
	switch {
	case t.Check && next.HasBackups:
		return advice.Format("%s. Also, %s. Unless %s is lost, you can keep its backups in place of the backups that %s has "+
			"now (%s). Before site.yml, stop the service and timers of %[3]s, and run `%[6]s`; then run `%s`",
			loss, lack, old.Name, next.Name, manual, setAside, transfer)
	case t.Check:
		return advice.Format("%s. Also, %s. Unless %s is lost, you can keep its backups (%s). Before site.yml, stop its "+
			"service and timers, and run `ssh %s 'id postgres || sudo useradd --system --user-group --home-dir "+
			"/var/lib/postgresql --shell /bin/bash postgres'`; then run `%s`", loss, lack, old.Name, manual, next.Address,
			transfer)
	}
	return advice.Format("%s. Also, %s. Unless %s is lost, you can get its backups back, in place of %sthe moments from "+
		"this run until the copy (%s). When no backup is running, run `%s`; then run `%s`; then run `pgrun backup.yml`", loss,
		lack, old.Name, own, manual, setAside, transfer)
}

// hasTakenOver reports whether a host of the inventory now has the service of a former backup host.
func hasTakenOver(p runner.Peer, old archive.Repository) bool {
	if p.Address.String() != old.Host {
		return false
	}
	return p.In("postgres") || p.In(group) && (p.Name == old.Name || strconv.Itoa(hostInfoOf(p).Answers) == old.Port)
}

func adviseOnFormerHost(cluster string, old archive.Repository) advice.Text {
	var suffix, unless string
	if old.Guest {
		suffix = "-" + cluster
	} else if old.Port != strconv.Itoa(defaultPort) { // 0.4.0 did not record guests
		unless = " If it was a guest, the units below are its owner's: see \"Remove a guest\" in docs/backups.md."
	}
	return advice.Format("the former backup host %s gets no more WAL, but its service still runs.%s To stop it and "+
		"its timers, run `sudo systemctl disable --now pgbackrest%s $(ls /etc/systemd/system | "+
		"grep -xE 'pgrun-(backup-[a-z]+|missing-wal)%[3]s.timer')` on %s", old.Name, unless, suffix, old.Host)
}

package backupstatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Members queries Patroni on all database hosts.
func Members(ctx context.Context, r modules.Reader, v *runner.View) rest.Snapshot {
	return rest.TakeSnapshot(ctx, pki.FolderOf(v).Reader(r), v.Group("postgres"))
}

// Leader returns the member that accepts writes and its timeline. The timeline is 0 if there is no such member.
func Leader(members rest.Snapshot) (leader string, timeline int) {
	for name, n := range members.Nodes {
		if n.TakesWrites() && n.Up() && n.Timeline > timeline {
			leader, timeline = name, n.Timeline
		}
	}
	return leader, timeline
}

// RefuseOtherCluster refuses a repository that archives a different system identifier under this cluster's name. Until
// the conflict is resolved, PostgreSQL cannot archive, and its WAL accumulates.
func RefuseOtherCluster(v *runner.View, members rest.Snapshot, repository fmt.Stringer, archived string) error {
	if leader, _ := Leader(members); leader != "" && members.Nodes[leader].System == archived {
		return nil // a replica with other data is no reason for a restore
	}
	for _, n := range members.Nodes {
		if n.System != "" && archived != "" && n.System != archived {
			return runner.Refusing("%s has backups of another cluster under the name %s", repository, v.Cluster).
				Because("its system identifier is %s, but this cluster's is %s", archived, n.System).
				Next("to restore those backups to this cluster, run `pgrun restore.yml -e latest=true`").
				Next("or, if they are no longer needed, move the directories archive/%s and backup/%[1]s out of the repository",
					v.Cluster)
		}
	}
	return nil
}

// checkTimelines reports an archive that belongs to another cluster or has a newer timeline than the leader. A newer
// timeline means that another server was promoted without consulting etcd. Eventually no member would be able to start.
func (h Host) checkTimelines(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) {
		return status, nil
	}
	members := Members(ctx, o, o.View) // other checks query the repositories meanwhile
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return status, err
	}
	for _, p := range h.Filled {
		if other := RefuseOtherCluster(o.View, members, p, info.Current(p.Number)); other != nil {
			status.AddFindings(observe.FromError(runner.Finding{
				Code: fault.ForeignRepository, Object: p.Name,
				Layer: runner.LayerMachine, Kind: runner.FaultCause, Stops: runner.Restore, Harm: harmNoArchiving,
			}, other))
			return status, nil
		}
	}
	if leader, on := Leader(members); on > 0 && newestTimeline(info) > on {
		stray := strayTimelines{leader: leader, current: on, newest: newestTimeline(info)}
		status.AddFindings(stray.describe(o.View, members, h.Filled))
	}
	return status, nil
}

// newestTimeline returns the newest timeline that has a complete segment in the archive. It ignores timelines from
// before a major upgrade.
func newestTimeline(info repo.Stanza) (timeline int) {
	for _, a := range info.Archive {
		of := slices.IndexFunc(info.Systems, func(s repo.System) bool { return s.Place == a.Database })
		if of < 0 || info.Systems[of].Identifier.String() != info.Current(a.Database.Repository) {
			continue
		}
		timeline = max(timeline, wal.TimelineOf(a.Max))
	}
	return timeline
}

// droppedWAL reports a fault if WAL was dropped instead of archived and no backup has been taken since. It stands in
// for the WALDropped alert in clusters without a monitor host.
func (h Host) droppedWAL(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if o.HasMonitor() || !o.Host.In("postgres") {
		return status, nil
	}
	text, err := o.ReadFile(ctx, h.Dropped, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return status, nil
	}
	if err != nil {
		return status, err
	}
	var seconds int64
	_, value, _ := strings.Cut(string(text), "\n"+backup.DroppedMetric+" ")
	if _, err = fmt.Sscan(value, &seconds); seconds != 0 {
		status.AddFindings(h.faultsSinceDrop(ctx, o, time.Unix(seconds, 0))...)
	}
	return status, err
}

// faultsSinceDrop reports each repository that has had no backup since WAL was dropped. Without such a backup, a
// restore cannot get past the gap.
func (h Host) faultsSinceDrop(ctx context.Context, o *runner.Observer, at time.Time) (faults []runner.Finding) {
	// A host that takes backups skips unreachable repositories here, because another check reports them.
	info, failed := repo.ReadExcept(ctx, o, repo.Of(o.View), h.findDownRepositories(o))
	for _, p := range h.Repositories {
		unread := failed
		if state := info.Of(p.Number); state.Number == p.Number {
			unread = state.Err()
		}
		last, there := info.Last(p.Number)
		f := runner.Finding{
			Code: fault.WALDropped, Object: p.Name, Layer: runner.LayerArchive, Hosts: []string{cmp.Or(p.Host, o.Host.Name)},
		}
		switch {
		case unread != nil && len(h.Filled) > 0:
		case unread != nil:
			faults = append(faults, f.With("WAL was dropped at "+formatMinute(at)).
				Explain("It is unknown whether %s has a later backup (%v).", p, unread))
		case !there || last.End().Before(at):
			f.Kind, f.Stops = runner.FaultCause, runner.Restore // of the gap that checkReach reports
			f.Harm = "a restore may not get past " + formatMinute(at)
			faults = append(faults, f.Cure("WAL was dropped at "+formatMinute(at),
				advice.Say("check that the repository is reachable and its disk has room, and ").Run("backup.yml")).
				Explain("There is no later backup in %s, so a restore from it cannot reach every point in time after that.", p))
		}
	}
	return faults
}

// findDownRepositories returns the numbers of the repositories for which pgBackRest would wait in vain.
func (h Host) findDownRepositories(o *runner.Observer) (numbers []int) {
	for _, p := range h.Repositories {
		if slices.Contains(o.Failed, p.Host) {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

// findStopFiles reports the files that `pgbackrest stop` leaves. The WAL of an idle cluster would reveal them late.
func (h Host) findStopFiles(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	for _, stop := range []struct{ file, option string }{{"all", ""}, {o.Cluster, " --stanza=" + o.Cluster}} {
		path := h.Locks + "/" + stop.file + ".stop"
		file, err := modules.Lookup(ctx, o, path)
		if err != nil {
			return status, err
		}
		if file == nil {
			continue
		}
		start := fmt.Sprintf("sudo -u %s pgbackrest --config=%s%s start", h.User, repo.Of(o.View).Config(), stop.option)
		f := runner.Finding{Code: fault.BackupStopFile, Object: path, Layer: runner.LayerArchive, Kind: runner.FaultCause}
		if o.Host.In(runner.Backups) || rest.Of(o.Host).TakesWrites(ctx, o) {
			f.Broken, f.Stops, f.Harm = true, runner.Restore, harmNoArchiving
		}
		status.AddFindings(f.Cure("somebody stopped pgBackRest on "+o.Host.Name,
			advice.Say("when the work is done, ").RunOn(o.Host.Name, start).Say("; then ").Run("site.yml")).
			Explain("While the stop file %s exists, pgBackRest archives no WAL and takes no backup.", path))
	}
	return status, nil
}

const harmNoArchiving = "new WAL is not archived"

// unusableRepository classifies a fault that keeps WAL from reaching a repository.
func unusableRepository(code fault.Code, p Repository) runner.Finding {
	return runner.Finding{
		Code: code, Object: p.Name, Harm: "nothing can be restored from " + p.Title,
		Layer: runner.LayerArchive, Kind: runner.FaultCause, Broken: true, Stops: runner.Restore, Settles: 15 * time.Second,
	}
}

// findFilesOfRoot reports what somebody left in the repository by running pgBackRest as root, or by copying files.
func (h Host) findFilesOfRoot(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	for _, dir := range h.StanzaDirs {
		names, _ := o.ReadDir(ctx, dir) // another check reports a repository that is gone
		for _, name := range append(names, "") {
			file, _ := o.Lstat(ctx, dir+"/"+name)
			if file == nil || file.Owner != "root" || file.Group != "root" || file.Mode&0o006 != 0 {
				continue
			}
			// It is not Broken: the archiver shows whether this file matters.
			f := runner.Finding{Code: fault.RepositoryOwner, Object: dir, Layer: runner.LayerArchive, Kind: runner.FaultCause}
			status.AddFindings(f.Cure(dir+"/"+name+" belongs to root, so pgBackRest cannot use it",
				advice.RunOn(o.Host.Name, "sudo chown -R "+h.User+": "+dir).Say("; then ").Run("site.yml")))
			break
		}
	}
	return status, nil
}

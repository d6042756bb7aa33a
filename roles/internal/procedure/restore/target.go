// Package restore restores a cluster to an earlier point in time, or restores a lost cluster to new hosts.
//
// One host restores the data next to the current data and replays the WAL up to the target, while the cluster stays up.
// The other members do the same. Only then do all stop, and the restored data replaces the old data. The old data
// is moved aside, never deleted. A plan in etcd records the progress, so the next run resumes one that crashed.
package restore

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/timestamp"
	"github.com/pgrun/pgrun/runner"
)

// target is the recovery target.
type target struct {
	kind  string    // pgBackRest's --type: default (all WAL), time, xid, lsn, name or immediate
	value string    // in PostgreSQL's format
	set   string    // the backup to start from, or "" for the newest suitable one
	text  string    // human-readable form
	at    time.Time // for kind time
	began time.Time // when the restore started, or zero if it starts now

	incomplete bool // for kind default: segments may be missing, and everything after the gap is lost

	timeline string    // the timeline to follow, or "" for PostgreSQL's default
	until    time.Time // when a restore moved the cluster off that timeline; zero for the current timeline
	past     []restorestate.Past
}

func ignoreOption(check string) override.Option {
	return override.Option{Variable: "ignore", Value: check}
}

func targetOf(given map[string]string) (target, error) {
	t := target{set: given["set"], timeline: given["timeline"]}
	var named []string
	for _, name := range []string{"time", "latest", "xid", "lsn", "name"} {
		if given[name] != "" {
			named = append(named, name)
			t.kind, t.value, t.text = name, given[name], name+" "+given[name]
		}
	}
	switch {
	case len(named) > 1:
		return t, runner.Refusing("%s are given, but a restore has only one target", strings.Join(named, " and ")).
			Next("specify only one of them")
	case len(named) == 0 && t.set == "":
		return t, runner.Refusing("no recovery target is given").
			Next("add -e time=2026-11-21T14:05Z, -e latest=true, -e lsn=LSN, -e xid=XID, -e name=NAME or -e set=LABEL")
	case len(named) == 0:
		t.timeline = "" // that of the backup
		t.kind, t.text = "immediate", "the end of the backup "+t.set
	case t.kind == "latest":
		t.kind, t.value, t.text, t.incomplete = "default", "", "all that was archived", t.value == "incomplete"
		if t.incomplete {
			t.text += " before the first gap"
		}
	case t.kind == "time":
		at, err := timestamp.Parse(t.value)
		if err != nil {
			return t, err
		}
		t.at, t.value, t.text = at, at.UTC().Format(repo.TimeLayout), at.UTC().Format(time.RFC3339Nano)
	}
	t.text += t.describePath()
	return t, nil
}

// isFullRecovery reports whether the restored data must contain everything that the cluster has.
func (t target) isFullRecovery() bool {
	return t.kind == "default" && !t.incomplete && (t.timeline == "" || t.timeline == latest)
}

// needsStop reports whether only the restoring host can tell where a replay may stop.
func (t target) needsStop() bool { return t.kind == "time" || t.kind == "default" }

// replayMarker returns the marker of a replay before the members stop.
func (t target) replayMarker() string {
	if t.kind == "default" {
		return caughtUpMarker
	}
	return "replayed"
}

// describePath describes the timeline and the backup, if the operator has specified them.
func (t target) describePath() (text string) {
	if t.timeline != "" {
		text = " on timeline " + t.timeline
	}
	if t.set != "" && t.kind != "immediate" {
		text += " (set " + t.set + ")"
	}
	return text
}

// unreachedAdvice returns advice for a recovery that replayed all WAL without reaching the target. The argument is the
// phrase that tells the operator how to start over.
func (t target) unreachedAdvice(again string) string {
	switch {
	case t.kind == "time" && t.timeline != "" && t.timeline != latest:
		return "the archive has nothing on timeline " + t.timeline + " that was committed after that time. " + again +
			" with -e latest=true -e timeline=" + t.timeline + ", which restores all of it"
	case t.kind == "time":
		return "the archive has nothing that was committed after that time, or lacks WAL before it. " + again +
			" with -e latest=true, which restores everything that was archived; " +
			"or, if WAL is missing, with -e latest=incomplete -e set=LABEL, which restores from that backup up to the gap"
	case t.kind == "default":
		return "WAL is missing in the archive; run backup.yml and then run this again, so that the restore starts from " +
			"the new backup"
	case t.kind == "lsn":
		return "the archive does not reach that position. " + again +
			" with -e latest=true, which restores everything that was archived"
	}
	return "the target is not in the archive, or it is older than the backup from which the restore started. " +
		again + " with another target, or choose an older backup with -e set=LABEL (" + repo.Lists + ")"
}

// latest is the timeline that PostgreSQL follows by default.
const latest = "latest"

// earlierRestores returns the previous restores that fall within the period covered by the backups.
func (j *job) earlierRestores(past []restorestate.Past, has repo.Stanza) []restorestate.Past {
	return slices.DeleteFunc(slices.Clone(past), func(p restorestate.Past) bool {
		return j.plan != nil && p.Began.Equal(j.plan.Began) || len(has.Backups) > 0 && p.At.Before(has.Backups[0].End())
	})
}

// withTimeline chooses the timeline that leads to the target. That is not always the newest timeline, because each
// earlier restore left the writes after its own target behind on an older timeline.
func (t target) withTimeline(past []restorestate.Past) (target, error) {
	t.past = past
	if t.timeline == latest || t.kind == "immediate" {
		return t, nil
	}
	if t.timeline != "" {
		number, err := strconv.Atoi(t.timeline)
		if i := slices.IndexFunc(past, func(p restorestate.Past) bool { return number <= p.Timeline }); i >= 0 {
			t.until = past[i].At
		}
		return t, err
	}
	lacking := slices.DeleteFunc(slices.Clone(past), func(p restorestate.Past) bool { return !p.To.Before(p.At) })
	switch {
	case t.kind == "default" || len(lacking) == 0:
		return t, nil
	case t.kind != "time":
		last := lacking[len(lacking)-1]
		return t, runner.Refusing("%s is ambiguous", t.text).
			Because("the cluster was restored at %s, and the target may refer to different points before and after that restore",
				last.At.UTC().Format(time.RFC3339)).
			Next("add -e timeline=%d for the timeline before that restore, or -e timeline=latest", last.Timeline)
	}
	if slices.ContainsFunc(lacking, func(p restorestate.Past) bool { return t.at.After(p.To) && t.at.Before(p.At) }) {
		then := past[slices.IndexFunc(past, func(p restorestate.Past) bool { return t.at.Before(p.At) })]
		t.timeline, t.until = strconv.Itoa(then.Timeline), then.At
	}
	return t, nil
}

// descendsFrom reports whether backup b is certain to be in the recovery target's timeline history. A false negative is
// safe: the restore then uses an older backup and replays more WAL.
func (t target) descendsFrom(b repo.Backup) bool {
	if !t.until.IsZero() && !b.End().Before(t.until) {
		return false
	}
	return !slices.ContainsFunc(t.past, func(p restorestate.Past) bool {
		return (t.until.IsZero() || p.At.Before(t.until)) && b.End().After(p.To) && b.End().Before(p.At)
	})
}

// identicalUntil returns the time up to which the restored data is certain to match the timeline from before the
// restore. The zero time means that they match completely.
func (t target) identicalUntil(from repo.Backup) time.Time {
	usual := t.timeline == "" || t.timeline == latest
	switch {
	case usual && t.kind == "time":
		return t.at
	case usual && t.kind == "default" && !t.incomplete:
		return time.Time{}
	}
	return from.End()
}

// recordRestore records the time of this restore and the cluster's previous timeline, which is one below the restored
// server's timeline.
func (j *job) recordRestore(ctx context.Context, h modules.Host) error {
	number, err := j.timelineIn(ctx, h, j.server.Data)
	if err != nil {
		return err
	}
	done := restorestate.Past{Began: j.plan.Began, To: j.plan.To, At: time.Now(), Timeline: number - 1}
	if done.To.IsZero() {
		done.To = done.At
	}
	return j.plan.Remember(ctx, h, j.View, &done)
}

// refuseFutureLSN refuses a target LSN beyond the leader's current position. Otherwise the restore would copy the whole
// backup and then fail.
func (j *job) refuseFutureLSN(ctx context.Context) error {
	if j.isOtherCluster { // the local WAL belongs to a different cluster
		return nil
	}
	// Query the leader, not the archive: the newest WAL is not archived until the restore starts.
	j.leaderLSN = j.currentLSN(ctx)
	usual := j.target.timeline == "" || j.target.timeline == latest
	if j.target.kind != "lsn" || !usual || j.leaderLSN == "" ||
		repo.Position(j.target.value) <= repo.Position(j.leaderLSN) {
		return nil
	}
	return runner.Refusing("%s is in the future", j.target.text).
		Because("the leader has written WAL only up to %s", j.leaderLSN)
}

// currentLSN returns the local server's WAL position, or "" if it is not the primary or does not respond.
func (j *job) currentLSN(ctx context.Context) string {
	var written string
	if pid, err := modules.Lookup(ctx, j, j.server.Data+"/postmaster.pid"); err != nil || pid == nil {
		return ""
	}
	const query = "SELECT pg_catalog.to_json(CASE WHEN pg_catalog.pg_is_in_recovery() THEN '' ELSE " +
		"pg_catalog.pg_current_wal_lsn()::pg_catalog.text END);\n"
	if err := j.server.Query(ctx, j, "postgres", query, nil, &written); err != nil {
		return ""
	}
	return written
}

// describeRisk describes the conditions that cannot be checked in advance and would make the restore fail after the
// backup is copied.
func (j *job) describeRisk() string {
	switch kind := j.target.kind; {
	case (kind == "xid" || kind == "name") && j.target.set == "":
		return ". The restore fails if the target is older than this backup. " +
			"In that case, name an older backup (-e set=LABEL)"
	case (kind == "time" || kind == "lsn") && j.leaderLSN == "":
		return ". The restore fails if the archive does not reach that target. In that case, -e latest=true restores all " +
			"that was archived"
	}
	return ""
}

package logfaults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// FileNamer returns the type and name of a data file's relation, or "".
type FileNamer func(ctx context.Context, database, file string) string

// ReadServer reads the log of this member's PostgreSQL, which need not be running.
func ReadServer(ctx context.Context, o *runner.Observer, isPrimary bool, nameFile FileNamer) (r Report) {
	from := source{title: "PostgreSQL", unit: journald.Server, host: o.Host, abilities: runner.Reads}
	from.hasPooler = o.Host.In("poolers") || isPrimary && o.Size("poolers") > 0
	if isPrimary {
		from.abilities |= runner.Writes
	}
	log := serverLog{reader: o, isPrimary: isPrimary}
	var err error
	list, now := readUntilClear(ctx, func() []*series {
		log.Sample, err = hostlog.ReadSample(ctx, o, time.Now().Add(-pgcodes.DamageWindow))
		if all := log.countErrors(ctx); !all.hasSuspect() {
			return all.listReached()
		}
		log.lookCloser(ctx)
		return log.countErrors(ctx).listReached()
	})
	if err != nil {
		r.addUnread(from, err)
	}
	from.dataDir = log.DataDir
	if log.Obstacle != "" {
		r.addNote("PostgreSQL's errors are not counted, since " + log.Obstacle)
	}
	for _, s := range list {
		if file := pgcodes.FindDataFile(s.last); s.Fault == fault.DataCorrupted && file != "" && s.last.Database != "" {
			s.relation = clean(nameFile(ctx, s.last.Database, file))
		}
	}
	if crashes := log.findCrashes(ctx, now); len(crashes) > 0 {
		who := log.findCulprit(ctx, crashes[len(crashes)-1]).describe(o.Group("balancers"))
		r.addCrashes(from, crashes, who, now)
	}
	r.Suspects = log.listSuspects(now)
	r.addSeries(from, list, now)
	r.Notes = append(r.Notes, log.countStates(from, now)...)
	if from.hasPooler {
		r.PoolSuspects = slices.DeleteFunc(log.listPoolSuspects(now), func(s PoolSuspect) bool {
			return slices.ContainsFunc(r.Findings, func(f runner.Finding) bool { // steady errors are a fault already
				return r.quoted[f.String()].User == s.Last.User && r.quoted[f.String()].State == s.Last.State
			})
		})
	}
	return r
}

type serverLog struct {
	hostlog.Sample
	reader    modules.Reader
	isPrimary bool
}

// isOwn reports whether a message is about a session of pgrun, Patroni or another service, whose faults show elsewhere.
func isOwn(m hostlog.Message) bool {
	return m.User == pgusers.Superuser && strings.HasPrefix(m.Client, "[local]") || isOwnRole(m.User) ||
		m.User == pgusers.Replicator || m.User == pgusers.RewindUser
}

// findLastEvents returns when the server last started, stopped or was promoted, and when it last reloaded its files.
func (l serverLog) findLastEvents() (changed, reloaded time.Time) {
	for _, e := range l.Entries {
		m := e.Message
		isPostmasters := m.Process == "postmaster" || m.Process == "" &&
			(strings.HasPrefix(m.Text, "database system is ") || strings.HasPrefix(m.Text, "received "))
		switch {
		case !isPostmasters || m.State != "":
		case strings.Contains(m.Text, "SIGHUP"):
			reloaded = e.Time
		case !strings.ContainsAny(m.Text, `(:"«»<`): // its other messages have a PID, a reason or a name
			changed = e.Time
		}
	}
	return changed, reloaded
}

// changeGrace is how long transactions that began on a replica still fail after its promotion.
const changeGrace = 2 * time.Second

// lookCloser adds a denser sample of the last minute. If that fails, the first sample stands.
func (l *serverLog) lookCloser(ctx context.Context) {
	since := time.Now().Add(-time.Minute)
	dense, err := hostlog.ReadDenseSample(ctx, l.reader, since)
	if err != nil {
		return
	}
	isSeen := map[int64]bool{}
	for _, e := range dense.Entries {
		isSeen[e.Time.UnixMilli()] = true
	}
	others := slices.DeleteFunc(l.Entries, func(e hostlog.Entry) bool { return isSeen[e.Time.UnixMilli()] })
	l.Entries = append(others, dense.Entries...)
	slices.SortStableFunc(l.Entries, func(a, b hostlog.Entry) int { return a.Time.Compare(b.Time) })
	l.WholeSince = cmp.Or(dense.WholeSince, since)
}

func (l *serverLog) countErrors(ctx context.Context) tally {
	l.Entries = slices.DeleteFunc(l.Entries, func(e hostlog.Entry) bool { return isFromFuture(e.Time) })
	changed, reloaded := l.findLastEvents()
	since := slices.MaxFunc([]time.Time{time.Now().Add(-pgcodes.ErrorWindow), changed.Add(changeGrace)}, time.Time.Compare)
	all, replaced, isDenied := tally{}, map[string]time.Time{}, l.watchDeniedFiles(ctx)
	for _, e := range l.Entries {
		m := e.Message
		m.State = pgcodes.InferState(m)
		v := pgcodes.LookupError(m, l.isPrimary)
		counts := v.IsFault() && (!isOwn(m) || pgcodes.IsFailedStart(m)) && e.Time.After(since)
		if v.Fault == fault.DataCorrupted {
			file := pgcodes.FindDataFile(m)
			if _, isKnown := replaced[file]; !isKnown {
				replaced[file] = l.findReplacement(ctx, file, m.State == "58P01")
			}
			// pgrun checks indexes after a change of collations, and rebuilds those that fail.
			counts = e.Time.After(replaced[file]) && (!isOwn(m) || m.State != "XX002")
		}
		if counts || isDenied(m) {
			all.add(v, e.Time, m)
		}
	}
	for _, s := range all {
		s.hasCause = isDenied(s.last)
	}
	l.markEnds(ctx, all, reloaded)
	return all
}

// watchDeniedFiles returns a test for an error about a data file that the server still may not open.
func (l serverLog) watchDeniedFiles(ctx context.Context) func(hostlog.Message) bool {
	const readWrite = 0o600
	isDenied := map[string]bool{"": false}
	return func(m hostlog.Message) bool {
		if m.State != "42501" || !pgcodes.LookupError(m, l.isPrimary).IsFault() {
			return false
		}
		file := pgcodes.FindDataFile(m)
		if _, isKnown := isDenied[file]; !isKnown {
			stat, _ := l.reader.Lstat(ctx, path.Join(l.DataDir, file)) // it may have been dropped
			isDenied[file] = stat != nil && (stat.Owner != pgusers.Superuser || stat.Mode&readWrite != readWrite)
		}
		return isDenied[file]
	}
}

// markEnds records what other than time shows whether each series has stopped.
func (l serverLog) markEnds(ctx context.Context, all tally, reloaded time.Time) {
	for _, s := range all {
		s.isSampled = l.WholeSince.After(s.end().Add(-min(s.Within, time.Minute)))
		s.isCured = s.Fault != fault.DataCorrupted && reloaded.After(s.end())
		if s.Fault == fault.ReadOnlySessions {
			l.checkSessions(ctx, s)
		} else if isPreparedStatementError(s.last) {
			l.checkSessions(ctx, s)
			s.isUncured = false // a driver without a pool prepares the statement again
		}
	}
}

// findReplacement returns the time before which damage of a file no longer matters: the relation has been dropped or
// rewritten, or the whole member copied. file may be "".
func (l serverLog) findReplacement(ctx context.Context, file string, wasMissing bool) time.Time {
	if file != "" && !wasMissing {
		stat, err := l.reader.Lstat(ctx, path.Join(l.DataDir, file))
		if errors.Is(err, fs.ErrNotExist) {
			return time.Now()
		}
		if stat != nil && stat.Size == 0 { // a dropped file is empty until the next checkpoint
			return stat.ModTime
		}
	}
	label, err := l.reader.Lstat(ctx, path.Join(l.DataDir, "backup_label.old"))
	if err != nil {
		return time.Time{}
	}
	return label.Changed
}

// checkSessions keeps the processes that still run. A pooled connection stays read-only until it ends.
func (l serverLog) checkSessions(ctx context.Context, s *series) {
	isReused := s.last.PID != 0 && s.pids[s.last.PID] > 1
	maps.DeleteFunc(s.pids, func(pid, _ int) bool {
		_, err := l.reader.Lstat(ctx, fmt.Sprint("/proc/", pid))
		return err != nil
	})
	s.isCured = s.isCured || isReused && len(s.pids) == 0
	s.isUncured = isReused && !s.isConstant()
}

// countStates returns a note with the errors of all applications, whether or not they are faults.
func (l serverLog) countStates(from source, now time.Time) []runner.Note {
	const maxShown = 5
	since, counts := now.Add(-pgcodes.ErrorWindow), map[string]int64{}
	last := map[string]hostlog.Message{}
	if l.WholeSince.After(since) {
		since = l.WholeSince
	}
	for _, e := range l.Entries {
		m := e.Message
		isStop := m.State == "57P01" || m.State == "57P03"
		if (m.Severity == "ERROR" || m.IsFatal()) && m.User != "" && !isOwn(m) && !isStop && !e.Time.Before(since) {
			state := cmp.Or(pgcodes.InferState(m), "unknown")
			counts[state]++
			last[state] = m
		}
	}
	if len(counts) == 0 {
		return nil
	}
	states := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	note := runner.Note{Subject: noteSubject, Figures: map[string]int64{}}
	var parts []string
	for _, state := range states[:min(len(states), maxShown)] {
		parts = append(parts, fmt.Sprintf("%s (%d)", state, counts[state]))
		note.Figures[strings.ToLower(state)] = counts[state] // the controller drops names with capitals
	}
	note.Text = advice.Format("the commonest SQLSTATEs on %s in the last %s: %s", from.host.Name,
		formatSpan(now.Sub(since)), strings.Join(parts, ", "))
	m := last[states[0]]
	note.Text = note.Text.Add(advice.Format("; the last %s was of the role %s", states[0], clean(m.User)))
	if strings.HasPrefix(m.State, "42") && m.State != "42601" || strings.HasPrefix(m.State, "23") { // these quote no data
		note.Text = note.Text.Say(" (" + clean(m.Text) + ")")
	}
	return []runner.Note{note}
}

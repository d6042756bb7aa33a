package sessions

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// syncState is a primary's synchronous replication.
type syncState struct {
	Names, Level string // synchronous_standby_names and synchronous_commit
	Flushed      uint64
	// Replicas leaves out the WAL stream of pg_basebackup. It matches the "*" of strict mode, but confirms only whole
	// segments.
	Replicas []replica
}

type replica struct {
	Name             string
	Written, Flushed uint64
}

var syncCount = regexp.MustCompile(`(?i)^\s*(?:ANY|FIRST)?\s*(\d+)\s*\(`)

// countNeeded returns how many replicas must confirm a commit, unless its session has chosen another level.
func (s syncState) countNeeded() int {
	if s.Names == "" || s.Level == "off" || s.Level == "local" {
		return 0
	}
	if match := syncCount.FindStringSubmatch(s.Names); match != nil {
		count, _ := strconv.Atoi(match[1])
		return count
	}
	return 1
}

// listBehind returns the replicas that have not confirmed a position.
func (s syncState) listBehind(position uint64) []replica {
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(r replica) bool {
		return r.Flushed >= position || s.Level == "remote_write" && r.Written >= position
	})
}

func (s syncState) isConfirmed(position uint64) bool {
	return len(s.Replicas)-len(s.listBehind(position)) >= s.countNeeded()
}

func isCommitting(s session) bool { return s.lookupWait().Fault == fault.CommitsWaiting }

// commitWatch measures how long a commit takes, without making one. It follows the commits that wait, and the position
// of the primary's WAL, which tells even if all clients have given up.
type commitWatch struct {
	first, last     sample
	began           time.Time
	commits         map[commit]bool // that waited in the first sample
	repeatsLeft     int
	nextBy          time.Time // until when it looks for a commit that waits, after a slow one
	isOpen, isFault bool
}

// commit needs the transaction ID, since a procedure may commit many times in one statement.
type commit struct {
	pid   int
	xid   string
	since int64
}

func (s session) identifyCommit() commit { return commit{s.PID, s.XID, s.Since.UnixMicro()} }

func watchCommits(first sample) *commitWatch {
	w := &commitWatch{first: first, began: time.Now(), commits: map[commit]bool{}, isOpen: true}
	for _, s := range first.Waiting {
		if isCommitting(s) {
			w.commits[s.identifyCommit()] = true
		}
	}
	w.add(first)
	w.repeatsLeft = maxRepeats
	return w
}

func (w *commitWatch) add(s sample) {
	if !w.isOpen || s.Sync == nil {
		w.isOpen = false
		return
	}
	w.last = s
	switch {
	case len(s.Sync.Replicas) < s.Sync.countNeeded():
		w.isOpen, w.isFault = false, true
	case w.isPending():
		w.isFault = time.Since(w.began) >= pgcodes.LongWait
		w.isOpen = !w.isFault
	case w.repeatsLeft > 0 && w.wasSlow(): // it has seen only the end of a wait, so it watches the next one
		if w.commitsAgainSoon(s) { // the age of such a statement says nothing about its commits
			w.watchNext(s, time.Time{}, 0)
		} else {
			w.watchNext(s, time.Now().Add(nextCommitTime), w.repeatsLeft-1)
		}
	case w.began.Before(w.nextBy):
		w.watchNext(s, w.nextBy, w.repeatsLeft)
	default:
		w.isOpen = false
	}
}

const (
	// nextCommitTime is how long after a slow commit the next slow one may begin. A quick one may lie between them.
	nextCommitTime = 2 * time.Second
	// maxRepeats allows for two slow replicas, each of which ends one wait early when it gets a moment to work.
	maxRepeats = 2
)

// commitsAgainSoon reports whether a statement of the first sample has come to its next commit within a second.
func (w *commitWatch) commitsAgainSoon(s sample) bool {
	return time.Since(w.began) < time.Second && slices.ContainsFunc(s.Waiting, func(now session) bool {
		return isCommitting(now) && slices.ContainsFunc(w.first.Waiting, func(before session) bool {
			return before.PID == now.PID && before.Since.Equal(now.Since)
		})
	})
}

// watchNext begins again. Until a deadline, it goes on to each further commit that waits.
func (w *commitWatch) watchNext(s sample, by time.Time, repeatsLeft int) {
	*w = *watchCommits(s)
	w.isOpen, w.nextBy, w.repeatsLeft = !w.isFault, by, repeatsLeft
}

// isPending ignores replicas that work through a burst of WAL while no commit waits for them.
func (w *commitWatch) isPending() bool {
	commits := slices.DeleteFunc(slices.Clone(w.last.Waiting), func(s session) bool { return !isCommitting(s) })
	return slices.ContainsFunc(commits, func(s session) bool { return w.commits[s.identifyCommit()] }) ||
		!w.last.Sync.isConfirmed(w.first.Sync.Flushed) && (len(commits) > 0 || w.isStill())
}

// isStill reports whether the replicas that are behind have confirmed nothing during the watch.
func (w *commitWatch) isStill() bool {
	behind := w.last.Sync.listBehind(w.first.Sync.Flushed)
	hasMoved := func(r replica) bool { return !slices.Contains(w.first.Sync.Replicas, r) }
	return len(behind) > 0 && !slices.ContainsFunc(behind, hasMoved)
}

func (w *commitWatch) wasSlow() bool {
	return time.Since(w.began) >= time.Second || slices.ContainsFunc(w.first.Waiting, func(s session) bool {
		return isCommitting(s) && w.first.Now.Sub(s.Since) >= time.Second
	})
}

func (w *commitWatch) explain(v *runner.View) []runner.Finding {
	if !w.isFault {
		return nil
	}
	f := runner.Finding{
		Code: fault.CommitsWaiting, Object: v.Host.Name, Hosts: []string{v.Host.Name}, Layer: runner.LayerReplication,
		Stops: runner.Writes, Harm: "commits wait",
	}
	what, state := "commits on "+v.Host.Name+" wait for a synchronous replica", w.last.Sync
	if state.countNeeded() == 0 {
		f.Stops, f.Hinders = 0, runner.Writes
	}
	if len(state.Replicas) < max(state.countNeeded(), 1) {
		f.Hosts = append(f.Hosts, slices.DeleteFunc(member.Names(v), func(n string) bool { return n == v.Host.Name })...)
		f.Broken, f.Settles = true, health.CatchUpTime
		f.Harm = what // the missing replica's own fault is shown instead of this one
		return []runner.Finding{f.Cure(what, advice.Say("wait until one streams again; if none does, ").Run("site.yml"))}
	}
	behind, failure, suspects := state.listBehind(w.first.Sync.Flushed), "did not flush them", "the disk or the network"
	switch {
	case len(behind) == 0 || state.countNeeded() > 0 && state.isConfirmed(w.first.Sync.Flushed):
		behind, failure, suspects = state.Replicas, "did not replay them", "the WAL replay"
		if state.Level != "remote_apply" { // only some sessions ask for it
			f.Stops, f.Hinders = 0, runner.Writes
		}
	case w.isStill(): // if they are only slow, the application may write too much
		f.Broken, f.Settles, failure = true, 2*pgcodes.LongWait, "flushed no WAL"
	}
	for _, r := range behind {
		f.Hosts = append(f.Hosts, journald.Clean(r.Name))
	}
	names := strings.Join(f.Hosts[1:], " and ")
	cure := advice.Say("find what slows "+suspects+" of "+names+"; to let commits go on meanwhile, although a failover "+
		"could then lose them, ").RunOn(v.Host.Name, health.Patronictl+" edit-config --force -s synchronous_mode=false").
		Say("; after the repair, to turn synchronous replication on again, ").Run("site.yml")
	return []runner.Finding{f.Cure(what, cure).
		Explain("They wait because %s %s in %s.", names, failure, duration.Rounded(pgcodes.LongWait))}
}

package sessions

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/runner"
)

const (
	// minCrowd is how many clients with a long statement are a fault if they wait in every sample, although they move.
	minCrowd = 20
	// maxFollowed limits the reads of /proc.
	maxFollowed = 50
)

// stallWatch follows the waits inside the server. A long report is seen waiting for a read most of the time too, so
// only a process that neither computes nor moves a byte is stalled.
type stallWatch struct {
	began  time.Time
	now    time.Time      // of the last sample
	usage  map[int]string // by PID, at the start
	still  []session      // the oldest statement first
	crowd  []session      // nil once a sample had too few
	isOver bool
}

// listSuspects returns the long statements that wait inside the server, the oldest first.
func (s sample) listSuspects() (suspects []session) {
	for _, w := range s.Waiting {
		if w.Kind != clientBackend && w.Kind != parallelWorker || w.Since.IsZero() {
			continue
		}
		wait := w.lookupWait()
		if (wait.Fault == fault.DiskStalled || wait.Fault == fault.SessionsStuck) && s.Now.Sub(w.Since) >= wait.Lasts {
			suspects = append(suspects, w)
		}
	}
	slices.SortStableFunc(suspects, func(a, b session) int { return a.Since.Compare(b.Since) })
	return suspects
}

func (s sample) selectCrowd() []session {
	clients := slices.DeleteFunc(s.listSuspects(), func(w session) bool { return w.Kind != clientBackend })
	if len(clients) < minCrowd {
		return nil
	}
	return clients
}

func (s *Server) watchStalls(ctx context.Context, first sample) *stallWatch {
	suspects := first.listSuspects()
	w := &stallWatch{
		began: time.Now(), now: first.Now, usage: map[int]string{}, crowd: first.selectCrowd(),
		still: suspects[:min(len(suspects), maxFollowed)],
	}
	for _, p := range first.Waiting {
		if p.Kind == walReceiver && (p.Type == "IO" || memberwatch.IsSuspended(ctx, s, p.PID)) {
			w.still = append(w.still, p)
		}
	}
	for _, p := range w.still {
		w.usage[p.PID] = pggauge.ReadUsage(ctx, s, p.PID)
	}
	return w
}

func (w *stallWatch) add(ctx context.Context, s *Server, next sample) {
	if !w.isOpen() {
		return
	}
	w.still = slices.DeleteFunc(w.still, func(p session) bool {
		isSame := func(now session) bool { return now.PID == p.PID && now.Event == p.Event && now.Since.Equal(p.Since) }
		return !slices.ContainsFunc(next.Waiting, isSame) || pggauge.ReadUsage(ctx, s, p.PID) != w.usage[p.PID]
	})
	if w.crowd != nil {
		w.crowd = next.selectCrowd()
	}
	w.now, w.isOver = next.Now, time.Since(w.began) >= pgcodes.LongWait
}

func isReceiver(p session) bool { return p.Kind == walReceiver }

func (w *stallWatch) isOpen() bool {
	return !w.isOver && (len(w.listStuck()) > 0 || slices.ContainsFunc(w.still, isReceiver))
}

// listStuck returns the sessions that have reached a threshold so far.
func (w *stallWatch) listStuck() []session {
	if w.crowd != nil {
		return w.crowd
	}
	still := slices.DeleteFunc(slices.Clone(w.still), isReceiver)
	count := len(still)
	return slices.DeleteFunc(still, func(p session) bool { return !p.lookupWait().IsReached(count, w.now.Sub(p.Since)) })
}

func (w *stallWatch) includes(s session) bool {
	return slices.ContainsFunc(w.listStuck(), func(p session) bool {
		return p.PID == s.PID || p.More > 0 && p.Type == s.Type && p.Event == s.Event
	})
}

func (w *stallWatch) explain(ctx context.Context, s *Server) (findings []runner.Finding) {
	if i := slices.IndexFunc(w.still, isReceiver); i >= 0 {
		f := runner.Finding{
			Code: fault.WALReceiverStalled, Object: s.Host.Name, Layer: runner.LayerReplication, Kind: runner.FaultCause,
			Broken: true, Settles: 2 * pgcodes.LongWait, Stops: runner.Failover, Harm: s.Host.Name + " cannot take over",
		}
		cure := s.adviseDisk()
		if pid := w.still[i].PID; memberwatch.IsSuspended(ctx, s, pid) {
			cure, f.Settles = member.Logs(s.View).AdviseContinue(pid), 0
		}
		findings = append(findings, f.Cure("the WAL receiver on "+s.Host.Name+" has stalled, and flushes no WAL", cure))
	}
	if stuck := w.listStuck(); len(stuck) > 0 {
		findings = append(findings, w.explainStuck(ctx, s, stuck))
	}
	return findings
}

func (w *stallWatch) explainStuck(ctx context.Context, s *Server, stuck []session) runner.Finding {
	f := runner.Finding{
		Code: fault.SessionsStuck, Layer: runner.LayerClients, Kind: runner.FaultCause,
		Hinders: runner.Writes | runner.Reads, Harm: "statements hang on " + s.Host.Name,
	}
	main := findCommonest(stuck)
	for _, p := range w.still {
		if p.Type == "IO" && !isReceiver(p) { // others may wait for an LWLock that it holds
			main = p
		}
		if event := strings.ToLower(p.Event); (event == "walwrite" || event == "walsync") && !isReceiver(p) {
			f.Stops = runner.Writes
		}
	}
	cause, cure := "inside PostgreSQL", adviseWait(main).Add(journald.More(s.Host.Name, journald.Server))
	if main.Type == "IO" {
		f.Code, cause, cure = fault.DiskStalled, "for the disk", s.adviseDisk()
	}
	for _, p := range s.reader.listProcesses(ctx) {
		if memberwatch.IsSuspended(ctx, s, p.PID) {
			cure = member.Logs(s.View).AdviseContinue(p.PID)
		}
	}
	count := len(stuck)
	for _, p := range stuck {
		count += p.More
	}
	who := fmt.Sprintf("%d sessions wait", count)
	if count == 1 {
		who = "1 session waits"
	}
	return f.Cure(who+" "+cause, cure).Explain("PID %d is at the wait event %s %s, in a statement that has run for %s.",
		main.PID, main.Type, journald.Clean(main.Event), duration.Rounded(w.now.Sub(main.Since)))
}

// findCommonest returns the first session with the commonest wait event.
func findCommonest(list []session) session {
	counts := map[string]int{}
	for _, p := range list {
		counts[p.Event] += 1 + p.More
	}
	most := slices.Max(slices.Collect(maps.Values(counts)))
	return list[slices.IndexFunc(list, func(p session) bool { return counts[p.Event] == most })]
}

func (s *Server) adviseDisk() advice.Text {
	return advice.Say("find out whether the disk is overloaded, throttled, frozen or failing; "+
		"for the kernel's errors, see ").CommandOn(s.Host.Name, "sudo dmesg -T -l err,warn")
}

func adviseWait(p session) advice.Text {
	switch {
	case p.Type == "BufferPin" || p.Event == "BufferCleanup":
		return advice.Say("end the open cursor or the long query that reads the same table; ")
	case p.Type == "Extension":
		return advice.Say("check what the extension waits for, such as the server of a foreign table or of dblink; ")
	}
	return advice.Say("pgrun knows no fix for this, and PostgreSQL's manual explains the wait event; ")
}

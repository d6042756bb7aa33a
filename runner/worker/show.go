package worker

import (
	"context"
	"os"
	"slices"

	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// reportFaults does this host's part of a run's diagnosis. It uses a new session, so that it sees just what
// `pgrun status` would, whatever the roles have kept from the run. Hosts in r.Inspect.LeftOut have left the cluster.
func (s *session) reportFaults(ctx context.Context, r wire.Request) *runner.Failure {
	w := s.worker
	w.Facts = func() runner.Facts { return s.facts }
	fresh := newSession(w, s.box)
	fresh.partner, fresh.failed = s.partner, r.Failed
	fresh.controller = s.controller // only s receives the answers
	fresh.peers = listRemaining(s.peers, r.Inspect.LeftOut, r.Stays)
	fresh.engine.Send = func(e runner.Event) {
		_, isVirtualIP := record.Parse[observed.VirtualIP](e)
		_, isPool := record.Parse[observed.Pool](e)
		_, isState := record.Parse[observed.SessionState](e)
		isCompared := e.Step == runner.FactVersion || isVirtualIP || isPool || isState // by the controller
		if e.State == runner.Failed || isCompared {
			s.engine.Tell(e)
		}
	}
	if err := fresh.applySetup(ctx, r.Inspect); err != nil {
		return s.engine.Failure(err)
	}
	return fresh.reportStatuses(ctx, r)
}

// listRemaining returns the peers as the inventory will have them once the removed hosts are taken out of it.
func listRemaining(peers []runner.Peer, removed []string, stays []wire.Membership) (remaining []runner.Peer) {
	for _, p := range peers {
		if i := slices.IndexFunc(stays, func(m wire.Membership) bool { return m.Host == p.Name }); i >= 0 {
			p.Groups = stays[i].Groups
		} else if slices.Contains(removed, p.Name) {
			continue
		}
		remaining = append(remaining, p)
	}
	return remaining
}

// reportStatuses checks the status of several roles in parallel and reports the results in order.
func (s *session) reportStatuses(ctx context.Context, r wire.Request) *runner.Failure {
	if s.reportDowntime(ctx) || hasStatus(r.Show) && s.reportForeign(ctx) {
		return s.reportHistory(ctx, r.Show)
	}
	if len(r.Removed) > 0 {
		s.peers = listRemaining(s.peers, r.Removed, r.Stays)
	}
	s.statusChecks = map[actionName]*statusCheck{}
	defer func() { s.statusChecks, s.silent, s.survey = nil, nil, nil }()
	if hasStatus(r.Show) {
		s.survey = newPortSurvey(ctx, s.worker.Host, s.findPeer(s.setup.Host), s.peers)
		defer s.survey.close()
		defer s.watchPacketLoss(ctx)()
	}
	if s.setup.Shows { // a status judges by what the services report, so a failed login alone does not count
		s.silent = s.findSilentPeers(ctx)
		s.failed = runner.Names(s.silent)
		s.reportSilentPeers(r.Show)
	}
	var j *runner.Journal
	if !s.findPeer(s.setup.Host).Guest() { // each host reads the procedure state itself, so that none waits for another
		j = s.readProcedureState(ctx, false)
		s.setParked(s.parkedBy(j))
	}
	for _, a := range r.Show {
		_ = engine.Guard(func() error { // runAction hits the same error and reports it
			action, target, err := s.prepareAction(a)
			if err == nil && action.Show != nil && s.wantsAction(a) {
				s.statusChecks[actionName{a.Role, a.Name}] = s.startStatusCheck(ctx, a, action, target.Observer)
			}
			return err
		})
	}
	if r.Journal {
		s.reportProcedure(j)
	}
	for _, a := range r.Show {
		if failure := s.runAction(ctx, a).Failure; failure != nil {
			return failure
		}
	}
	return nil
}

// actionName names an action of a role.
type actionName struct{ role, action string }

// statusCheck is a role's check of its service. It may still be running.
type statusCheck struct {
	done     chan struct{}
	status   runner.Status
	findings []runner.Finding
	panicErr error // a panic
}

// startStatusCheck starts a role's status check in the background. An error is shown as a fault of that role's service
// and does not stop the other checks.
func (s *session) startStatusCheck(ctx context.Context, a wire.Action, action runner.Action,
	o *runner.Observer) *statusCheck {
	l := &statusCheck{done: make(chan struct{})}
	go func() {
		defer close(l.done)
		l.panicErr = engine.Guard(func() error {
			watched, reader := *o, &watchedReader{Reader: o.Reader, isRoot: os.Geteuid() == 0, host: o.Host, role: a.Role}
			if a.Name == runner.ActionStatus { // an audit and a history say themselves what they lack
				watched.Reader = reader
			}
			err := s.engine.Look(ctx, "checking "+a.Role, func(ctx context.Context) (err error) {
				l.status, err = action.Show(ctx, &watched)
				return err
			})
			if l.findings = reader.conclude(&l.status, err); a.Name == runner.ActionStatus {
				l.findings = addStartFaults(ctx, s.roles[a.Role], o, l.findings)
			}
			return nil
		})
	}()
	return l
}

// reportStatus reports the status of a role.
func (s *session) reportStatus(ctx context.Context, a wire.Action, action runner.Action, o *runner.Observer) error {
	l := s.statusChecks[actionName{a.Role, a.Name}]
	if l == nil {
		l = s.startStatusCheck(ctx, a, action, o)
	}
	if <-l.done; l.panicErr != nil {
		return l.panicErr
	}
	status := l.status
	event := runner.Event{Event: runner.EventStatus, Role: a.Role, Action: a.Name}
	for _, fact := range status.Facts {
		event.Step, event.Why = fact.Name, fact.Value
		s.engine.Tell(event.WithValues(fact.Values))
	}
	for _, note := range status.Notes {
		s.engine.Tell(runner.Event{
			Event: runner.EventNote, Role: a.Role, Action: a.Name, Step: note.Subject, Figures: note.Figures,
		}.Saying(note.Text))
	}
	for _, r := range status.Records {
		s.engine.Tell(runner.Event{Event: runner.EventRecord, Role: a.Role, Action: a.Name, Record: r})
	}
	event.Step, event.State = "", runner.Failed
	for _, f := range l.findings {
		event.Why, event.Cause, event.Finding = f.String(), f.Kind == runner.FaultCause, f
		s.engine.Tell(event)
	}
	for _, other := range o.Watch.Clusters {
		for _, f := range status.OtherFindings[other.Name] {
			event.Why, event.Cause, event.Cluster, event.Finding = f.String(), false, other.Name, f
			s.engine.Tell(event)
		}
	}
	return nil
}

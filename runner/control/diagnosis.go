package control

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// rediagnoseAfter is the pause between two diagnoses while a run waits for a fault to pass.
const rediagnoseAfter = 2 * time.Second

// diagnoseClusters finds what `pgrun status` would find, and keeps it for reportDiagnosis. It waits for faults that
// are passing, and fails the run if a promise of the inventory stays broken.
//
// Bounded: it waits for health checks to catch up; long work is reported, not awaited.
func (r *run) diagnoseClusters(ctx context.Context) {
	summary := r.summary()
	if !r.needsDiagnosis(summary) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.uninterrupted, cancel)()
	ended := r.describeEnd(summary)
	status := r.startStatusRun(ctx, ended)
	defer status.closeOwnLinks()
	for began := time.Now(); len(status.activeLinks(status.plan.Hosts)) > 0; {
		faults := status.findFaults(ctx)
		if ctx.Err() != nil {
			return
		}
		passing := firstPassing(ended, faults, time.Since(began))
		if passing == nil || time.Since(began) >= r.options.Patience {
			r.concludeDiagnosis(ended, faults)
			return
		}
		what := passing.Problem().What.String() // its advice is premature
		r.emitEvent(runner.Event{
			Event: runner.EventStart, Host: passing.Host, Step: platform.StepDiagnosis, Why: "waiting: " + what,
			MS: time.Since(began).Milliseconds(),
		})
		if modules.Pause(ctx, rediagnoseAfter) != nil {
			return
		}
	}
}

// needsDiagnosis reports whether the run has to explain a failure, or to verify a change, and has not done so yet.
func (r *run) needsDiagnosis(summary Summary) bool {
	switch {
	case summary.Kinds[advice.KindInterrupted], summary.Kinds[advice.KindLocked], r.diagnosed.explainsFailure:
		return false
	case r.plan.hasScope(platform.Destroys), r.plan.bundles.writer != nil:
		return false
	case !summary.OK():
		return true
	}
	return !r.diagnosed.done && !r.options.Check && r.options.Playbook.MayChangeCluster()
}

// diagnosisResult is the last diagnosis of a run.
type diagnosisResult struct {
	done, explainsFailure bool
	events                []runner.Event
}

// describeEnd returns the hosts to diagnose, and what is expected of them.
func (r *run) describeEnd(summary Summary) diagnosis.Run {
	p := r.plan
	builtIn := slices.ContainsFunc(p.Plays, func(planned PlannedPlay) bool { return planned.Play.BuiltIn })
	r.mu.Lock()
	defer r.mu.Unlock()
	ended := diagnosis.Run{
		Changed: summary.Changed(), Failed: !summary.OK(), Builds: len(p.applies) > 0,
		Partial: !builtIn || len(r.options.Tags)+len(r.options.SkipTags) > 0 || r.endRequested,
	}
	worked := slices.DeleteFunc(slices.Clone(p.Hosts), p.isOnlyPresent)
	clusters, candidates := p.clustersOf(worked), worked
	if builtIn {
		candidates = p.allowed
	}
	if p.removedHost != "" && !ended.Failed {
		ended.Removed = []string{p.removedHost} // the inventory may not have it
	}
	for _, host := range candidates {
		switch {
		case !p.isMemberOf(host, clusters), r.isStartedLater(host):
		case r.canSkipHost(host) && ended.Failed && !ended.Changed: // a refused rescue has given up nobody
		case r.canSkipHost(host) || !ended.Failed && p.isGivenUp(host):
			ended.Removed = append(ended.Removed, host)
		default:
			ended.Hosts = append(ended.Hosts, host)
		}
	}
	return ended
}

// isOnlyPresent reports whether a host takes part in the run without work of its own.
func (p *Plan) isOnlyPresent(host string) bool { return len(p.rolesOf[host]) == 0 || p.isInvited(host) }

// isMemberOf reports whether a host has one of pgrun's groups in one of the clusters.
func (p *Plan) isMemberOf(host string, clusters []string) bool {
	m := p.fleet.byName[host]
	return m != nil && !m.isolated && slices.Contains(clusters, m.cluster) && p.isInKnownGroup(host)
}

// isStartedLater reports whether the run goes on without a host, which remains a member.
func (r *run) isStartedLater(host string) bool {
	return r.canSkipHost(host) && r.plan.hasScope(platform.OnSurvivors) && !r.plan.hasScope(platform.RemovesLost)
}

// isGivenUp reports whether the run removes a host, or fails over away from it.
func (p *Plan) isGivenUp(host string) bool {
	return host == p.removedHost || p.survivor != "" && p.mayBeLost(host)
}

// firstPassing returns the first fault of a cluster for which the run still waits, or nil.
func firstPassing(ended diagnosis.Run, byCluster map[string][]runner.Event, waited time.Duration) *runner.Event {
	for _, cluster := range slices.Sorted(maps.Keys(byCluster)) {
		if faults := ended.Relevant(byCluster[cluster]); waited < ended.SettleTime(faults) {
			return &faults[0]
		}
	}
	return nil
}

// concludeDiagnosis records the faults as errors or warnings. A run that has failed already keeps its exit code.
func (r *run) concludeDiagnosis(ended diagnosis.Run, byCluster map[string][]runner.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.diagnosed = diagnosisResult{done: true}
	for _, cluster := range slices.Sorted(maps.Keys(byCluster)) {
		faults := ended.Relevant(byCluster[cluster])
		broken := !ended.Failed && len(ended.Breaches(faults)) > 0
		if broken {
			r.kinds[advice.KindRefused] = true
		}
		folded := diagnosis.AddNextCommands(diagnosis.Fold(faults, ended.Hosts), ended.Hosts)
		for _, e := range diagnosis.Flatten(folded) {
			e.Play, e.Step, e.Cluster = "", platform.StepDiagnosis, cluster
			if !broken && !ended.Failed {
				e.Event, e.State = runner.EventWarning, ""
			}
			r.diagnosed.events = append(r.diagnosed.events, e)
		}
	}
	r.diagnosed.explainsFailure = len(r.kinds) > 0
}

func (r *run) reportDiagnosis() {
	for _, e := range r.diagnosed.events {
		r.emitEvent(e)
	}
}

// statusRun is `pgrun status` within another run. It borrows that run's connections where it can.
type statusRun struct {
	*run
	borrowed []*link
	faults   []runner.Event
}

func (r *run) startStatusRun(ctx context.Context, ended diagnosis.Run) *statusRun {
	s := &statusRun{}
	s.run = newRun(ctx, r.plan.statusPlan(ctx, ended), Operator{Report: func(e runner.Event) {
		if diagnosis.IsFault(e) {
			s.faults = append(s.faults, e)
		}
	}})
	s.inspects, s.stays = true, r.listPartlyRemoved(ended)
	var others []string
	r.mu.Lock()
	s.quiet = r.quiet
	for _, host := range s.plan.Hosts {
		switch l, lost := r.links[host], r.unreachable[host]; {
		case lost != nil: // another attempt would only time out again
			s.faults = append(s.faults, runner.Event{Event: runner.EventHost, Host: host, Failure: lost})
		case l == nil || r.stopped || r.plan.setups[host].TasksOnly:
			others = append(others, host)
		default:
			forward := reporter(s.forwardEvent)
			l.lentTo.Store(&forward)
			s.links[host], s.borrowed = l, append(s.borrowed, l)
		}
	}
	r.mu.Unlock()
	s.connectHosts(others)
	return s
}

func (s *statusRun) closeOwnLinks() {
	s.forEach(s.activeLinks(s.plan.Hosts), func(l *link) {
		if !slices.Contains(s.borrowed, l) {
			l.shutdown()
		}
		l.lentTo.Store(nil)
	})
	s.releaseContexts()
}

// findFaults queries the hosts once, and returns the ordered faults of each cluster.
func (s *statusRun) findFaults(ctx context.Context) map[string][]runner.Event {
	s.mu.Lock()
	clear(s.sides)
	s.mu.Unlock()
	s.collectStatus(ctx)
	s.reporting <- struct{}{}
	defer func() { <-s.reporting }()
	byCluster := map[string][]runner.Event{}
	for _, e := range diagnosis.Order(s.faults, s.plan.Hosts) {
		if e.Cluster == "" {
			e.Cluster = s.plan.Cluster(e.Host)
		}
		byCluster[e.Cluster] = append(byCluster[e.Cluster], e)
	}
	// A host that is lost is not queried again, so its fault stays.
	s.faults = slices.DeleteFunc(s.faults, func(e runner.Event) bool { return e.Failure == nil })
	return byCluster
}

// newReadOnlyPlan returns a plan without hosts, whose setups will have no secrets.
func (p *Plan) newReadOnlyPlan() *Plan {
	s := &Plan{
		options: p.options, keys: p.keys, fleet: p.fleet, rolesOf: map[string][]string{},
		setups:      map[string]wire.Setup{},
		connections: map[string]inventory.Connection{}, signers: map[string]*signer{},
	}
	s.options.Check, s.options.Shows, s.options.Problems = true, true, &config.Problems{}
	return s
}

// statusPlan returns the plan of `pgrun status` for the hosts to diagnose.
func (p *Plan) statusPlan(ctx context.Context, ended diagnosis.Run) *Plan {
	s := p.newReadOnlyPlan()
	s.within = p
	for _, entry := range p.options.Registry {
		if action, _ := runner.ActionOf(entry.Extended(entry.New()), runner.ActionStatus); action.Show == nil {
			continue
		}
		planned := PlannedPlay{Play: playbooks.Play{
			Name: platform.StepDiagnosis, Roles: []playbooks.RoleEntry{{Role: entry.Name, Action: runner.ActionStatus}},
		}}
		for _, host := range ended.Hosts {
			if entry.On(p.fleet.byName[host].peer) {
				planned.Hosts, s.rolesOf[host] = append(planned.Hosts, host), append(s.rolesOf[host], entry.Name)
			}
		}
		s.Plays = append(s.Plays, planned)
	}
	for _, host := range ended.Hosts {
		if len(s.rolesOf[host]) == 0 {
			continue
		}
		s.Hosts = append(s.Hosts, host)
		s.buildSetup(ctx, p.fleet.byName[host])
		setup := s.setups[host]
		setup.LeftOut = ended.Removed
		s.setups[host] = setup
		if connection, known := p.connections[host]; known { // it may have the remote_user of a play
			s.connections[host] = connection
		}
	}
	return s
}

// isClientTest reports whether a play does nothing but test that clients can write.
func isClientTest(play playbooks.Play) bool {
	return play.Tasks == nil &&
		!slices.ContainsFunc(play.Roles, func(entry playbooks.RoleEntry) bool { return entry.Action != "prove" })
}

// ClusterLimit returns the argument of --limit that selects a host's cluster, or nil if there is no other cluster.
func (p *Plan) ClusterLimit(host string) []string {
	m := p.fleet.byName[host]
	if m == nil || !slices.ContainsFunc(p.fleet.members, func(other *member) bool {
		return other.cluster != m.cluster && other.peer.In("postgres")
	}) {
		return nil
	}
	return runner.Names(p.fleet.clusters[m.cluster][""])
}

package control

import (
	"context"
	"encoding/json"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// roleEntries yields the roles and actions of the plays, each with the hosts of its play.
func (p *Plan) roleEntries() iter.Seq2[playbooks.RoleEntry, []string] {
	return func(yield func(playbooks.RoleEntry, []string) bool) {
		for _, planned := range p.Plays {
			for _, entry := range planned.Play.Roles {
				if !yield(entry, planned.Hosts) {
					return
				}
			}
		}
	}
}

// entryHasScope reports whether the entry's action has any of the given scope flags.
func (p *Plan) entryHasScope(entry playbooks.RoleEntry, scope runner.Scope) bool {
	return p.scopes[runner.Step{Role: entry.Role, Action: entry.Action}]&scope != 0
}

// collectScopes returns the scope of each action in the playbook. Looking one up builds every role, so it is done once.
func collectScopes(o Options) map[runner.Step]runner.Scope {
	scopes := map[runner.Step]runner.Scope{}
	for _, play := range o.Playbook.Plays {
		for _, entry := range play.Roles {
			if action, known := findAction(o.Registry, entry); known {
				scopes[runner.Step{Role: entry.Role, Action: entry.Action}] = o.Registry.Scope(entry.Role, action)
			}
		}
	}
	return scopes
}

// intentFor returns what the run may change in a cluster, ignoring tasks.
func (p *Plan) intentFor(cluster string) (run wire.Intent) {
	for entry, hosts := range p.roleEntries() {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return p.Cluster(host) != cluster })
		if action, _ := findAction(p.options.Registry, entry); len(hosts) > 0 && action.Show == nil {
			run.Actions = append(run.Actions, wire.Action{Role: entry.Role, Name: entry.Action})
			run.Hosts = append(run.Hosts, hosts...)
		}
	}
	slices.Sort(run.Hosts)
	run.Hosts = slices.Compact(run.Hosts)
	return run
}

// stateReaders picks one host per cluster to read the procedure state from etcd.
func (r *run) stateReaders() []*link {
	registry := r.options.Registry
	i := slices.IndexFunc(registry, func(entry runner.Entry) bool {
		_, keeps := entry.New().(platform.JournalKeeper)
		return keeps
	})
	if i < 0 {
		return nil
	}
	var readers []*link
	for _, hosts := range r.byCluster(r.plan.Hosts) {
		// Hosts with cluster.guest_of cannot reach etcd.
		links := slices.DeleteFunc(r.activeLinks(hosts), func(l *link) bool {
			return l.isRemoved || r.plan.setups[l.host].TasksOnly || r.plan.isInvited(l.host) ||
				r.plan.fleet.byName[l.host].peer.Guest()
		})
		// Prefer an etcd member, which reads fastest.
		near := slices.IndexFunc(links, func(l *link) bool { return registry[i].On(r.plan.fleet.byName[l.host].peer) })
		if len(links) > 0 {
			readers = append(readers, links[max(near, 0)])
		}
	}
	return readers
}

// guardDowntime ends the run before its first play if it has roles for a host that is stopped or half destroyed.
func (r *run) guardDowntime() {
	if r.isStopped() || r.plan.hasScope(platform.Lifecycle) || r.plan.bundles.writer != nil {
		return
	}
	for _, l := range r.activeLinks(r.plan.Hosts) {
		cluster := r.plan.Cluster(l.host)
		// A failover may leave a stopped source behind, and a shared monitor host keeps running.
		if l.downtime == nil || r.plan.isGivenUp(l.host) || r.plan.isInvited(l.host) ||
			len(r.plan.intentFor(cluster).Actions) == 0 {
			continue
		}
		refusal := *l.downtime
		others := slices.DeleteFunc(r.plan.clustersOf(r.plan.Hosts), func(name string) bool { return name == cluster })
		if len(others) > 0 {
			refusal.Problem = *refusal.Next("or leave that cluster out: -l %s", r.plan.formatLimit(others...))
		}
		r.dropHost(l.host, "", &workerFailure{&refusal})
		r.diagnosed.explainsFailure = true // a diagnosis would repeat the refusal
		r.stop()
		return
	}
}

// guardProcedures ends the run before its first play if the run conflicts with an unfinished procedure, such as a
// restore.
func (r *run) guardProcedures(ctx context.Context) {
	r.forEach(r.stateReaders(), func(l *link) {
		intent := r.plan.intentFor(r.plan.Cluster(l.host))
		if len(intent.Actions) == 0 || r.isStopped() || r.plan.hasScope(platform.Destroys) {
			return
		}
		if r.queryProcedureState(ctx, l, intent) != nil {
			r.stop()
		}
	})
}

// queryProcedureState makes a host read its cluster's procedure state, and records which hosts the procedure keeps out
// of service.
func (r *run) queryProcedureState(ctx context.Context, l *link, intent wire.Intent) error {
	done, err := r.dispatch(ctx, l, playbooks.Play{}, wire.Request{Admit: &intent})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.parked[r.plan.Cluster(l.host)] = done.Parked
	return nil
}

// warnOfOpenProcedure says how to go on after ^C, which gets no diagnosis. A stopped worker reads no state any more.
func (r *run) warnOfOpenProcedure() {
	if r.options.Check || !r.summary().Kinds[advice.KindInterrupted] {
		return
	}
	for _, p := range r.options.Registry.Procedures() {
		if p.UndoPlaybook != "" && p.Playbook == filepath.Base(r.options.Playbook.Path) {
			r.warnf("^C does not undo what %s has begun, "+
				"or stop its jobs: the same command continues it, and `pgrun status` shows whether `pgrun %s` rolls it back",
				p.Playbook, p.UndoPlaybook)
		}
	}
}

// afterPlay reports whether the run continues after a play. If the play may have changed which hosts are out of
// service, it first rereads the procedure state.
func (r *run) afterPlay(ctx context.Context, play playbooks.Play) bool {
	parks := func(entry playbooks.RoleEntry) bool { return r.plan.entryHasScope(entry, platform.Parks) }
	if !r.isStopped() && slices.ContainsFunc(play.Roles, parks) {
		// the error is already reported
		r.forEach(r.stateReaders(), func(l *link) { _ = r.queryProcedureState(ctx, l, wire.Intent{}) })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.endRequested
}

// noteEndRequest records a host's request to end the run early.
func (r *run) noteEndRequest(request wire.Request, done *wire.Done) {
	if !done.Last || request.Turn == nil {
		return
	}
	// Ignore requests from steps with other scopes: they could cut short the work on an unrelated cluster.
	if r.plan.entryHasScope(playbooks.RoleEntry{Role: request.Turn.Role, Action: request.Turn.Name},
		runner.OneCluster|platform.BothSides) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.endRequested = true
	}
}

// relayResponder returns the responder that fetches a file offered by another host of the cluster.
func (r *run) relayResponder(to string) responder {
	return func(body []byte) (response, error) {
		var asked wire.Relay
		if err := json.Unmarshal(body, &asked); err != nil {
			return nil, protocolError("a malformed request for a file of another host")
		}
		if !r.plan.mayRelay() || asked.Host == to || !slices.Contains(r.plan.Hosts, asked.Host) {
			return nil, protocolError("a request for a file of %.40q, which this run does not relay", asked.Host)
		}
		return func() ([]byte, error) {
			return r.callForBody(context.Background(), asked.Host, wire.Request{Relay: &asked})
		}, nil
	}
}

// echoFile sends a host's file back to it.
func (r *run) echoFile(body []byte) (response, error) {
	if !r.plan.mayRelay() || len(body) > platform.MostRelayed {
		return nil, protocolError("a request to echo %d bytes, which this run does not relay", len(body))
	}
	return func() ([]byte, error) { return body, nil }, nil
}

// mayRelay reports whether the run covers a single cluster and has a step that may fetch files.
func (p *Plan) mayRelay() bool {
	for entry := range p.roleEntries() {
		if p.entryHasScope(entry, platform.MayRelay) {
			return len(p.clustersOf(p.Hosts)) == 1
		}
	}
	return false
}

// validateOneCluster reports a problem if the run spans several clusters but has a single-cluster action. It does
// nothing if the plan is only printed, as with --list-tasks.
func (p *Plan) validateOneCluster() {
	if p.options.ListOnly {
		return
	}
	for entry, hosts := range p.roleEntries() {
		if len(p.clustersOf(hosts)) > 1 && p.entryHasScope(entry, runner.OneCluster) {
			p.options.Problems.Add(config.Pos{File: "--limit"}, "",
				"%s runs on one cluster at a time, so select one: %s", p.options.Playbook.Path, p.limitChoices(hosts))
			return
		}
	}
}

// clustersOf returns the names of the hosts' clusters, in host order.
func (p *Plan) clustersOf(hosts []string) []string {
	var names []string
	for _, host := range hosts {
		if name := p.Cluster(host); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// limitChoices returns one suggested -l flag for each cluster that the hosts belong to.
func (p *Plan) limitChoices(hosts []string) string {
	list := lists.Map(p.clustersOf(hosts), func(cluster string) string {
		return "-l " + p.formatLimit(cluster) + " (" + cluster + ")"
	})
	return joinFirstFew(list)
}

// formatLimit returns the pattern of -l that selects the run's hosts in the given clusters.
func (p *Plan) formatLimit(clusters ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(p.Hosts), func(host string) bool {
		return !slices.Contains(clusters, p.Cluster(host))
	}), ",")
}

// withClusterState adds to a request the hosts that have failed, those that a procedure keeps out of service, and the
// state of the standby or source cluster.
func (r *run) withClusterState(host string, request wire.Request) wire.Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	request.Parked, request.Quiet = r.parked[r.plan.Cluster(host)], r.quiet
	request.Failed = r.listFailed(r.plan.Cluster(host))
	if partner := r.plan.fleet.partners[r.plan.Cluster(host)]; partner != "" {
		request.Partner = r.sides[partner]
	}
	return request
}

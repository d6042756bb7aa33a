package control

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// findCandidates returns the hosts on which the action is due, sorted by rank and then in inventory order.
func (r *run) findCandidates(ctx context.Context, play playbooks.Play, p playPart, links []*link,
	next bool) ([]candidate, bool) {
	surveys, ok := r.surveyHosts(ctx, play, p, links, next)
	if !ok {
		return nil, false
	}
	return rankCandidates(links, surveys), true
}

// surveyHosts asks all hosts in parallel whether they need the action. If a host fails to answer, it is dropped from
// the run and the bool is false.
func (r *run) surveyHosts(ctx context.Context, play playbooks.Play, p playPart, links []*link,
	next bool) ([]*wire.Surveyed, bool) {
	question := *p.action
	question.Next = next
	surveys := make([]*wire.Surveyed, len(links))
	index := map[*link]int{}
	for i, l := range links {
		index[l] = i
	}
	r.forEach(links, func(l *link) {
		l.play.Store(&play.Name)
		question := question
		question.After = p.oneByOne && r.hasActed(l.host)
		reply, err := l.call(ctx, r.withClusterState(l.host, wire.Request{Survey: &question}))
		switch {
		case err != nil:
		case reply.Surveyed == nil:
			err = l.unreachableError(wire.ErrFrame)
		case reply.Surveyed.Failure != nil:
			err = &workerFailure{reply.Surveyed.Failure}
		}
		if err != nil {
			r.failHost(l, play, err)
			return
		}
		surveys[index[l]] = reply.Surveyed
	})
	return surveys, !slices.Contains(surveys, nil)
}

func rankCandidates(links []*link, surveys []*wire.Surveyed) []candidate {
	var due []candidate
	for i, s := range surveys {
		if s.Why != "" {
			due = append(due, candidate{link: links[i], rank: s.Rank, why: s.Why, refused: s.Refused})
		}
	}
	slices.SortStableFunc(due, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	return due
}

// countIdlePlays returns how many of the next plays are rolling plays with nothing due. While a run has changed
// nothing, that takes one round trip for all of them.
func (r *run) countIdlePlays(ctx context.Context, plays []PlannedPlay) int {
	actions := r.listProbedActions(plays)
	if len(actions) < 2 {
		return 0
	}
	var mu sync.Mutex
	count, digests := len(actions), make([]string, len(actions))
	r.forEach(r.activeLinks(r.plan.Hosts), func(l *link) {
		var request wire.Request
		var indexes []int
		for i, action := range actions {
			if slices.Contains(plays[i].Hosts, l.host) {
				request.Probe, indexes = append(request.Probe, action), append(indexes, i)
			}
		}
		if len(indexes) == 0 {
			return
		}
		reply, _ := l.call(ctx, r.withClusterState(l.host, request)) // the play's own survey reports a lost host
		idle := valueOrZero(reply.Done).Idle
		mu.Lock()
		defer mu.Unlock()
		for n, i := range indexes {
			if n >= len(idle) || digests[i] != "" && idle[n] != "" && digests[i] != idle[n] {
				count = min(count, i)
				return
			}
			digests[i] = cmp.Or(digests[i], idle[n])
		}
	})
	return count
}

// listProbedActions returns the actions of the leading plays that consist of one rolling action.
func (r *run) listProbedActions(plays []PlannedPlay) (actions []wire.Action) {
	r.mu.Lock()
	quiet := r.quiet
	r.mu.Unlock()
	if !quiet {
		return nil
	}
	for _, planned := range plays {
		parts := r.splitPlay(planned.Play)
		if len(parts) != 1 || !parts[0].oneByOne {
			break
		}
		actions = append(actions, *parts[0].action)
	}
	return actions
}

// checkHostsMatch verifies that all hosts of a cluster agree on the values from Action.Alike, such as package versions.
// It returns false if a value differs or a host did not answer.
func (r *run) checkHostsMatch(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	links := r.activeLinks(hosts)
	surveys, ok := r.surveyHosts(ctx, play, p, links, true)
	if !ok {
		return false
	}
	values := map[string]map[string]string{} // host, what, value
	for i, l := range links {
		values[l.host] = surveys[i].Alike
	}
	sets := r.byCluster(hosts)
	if p.shared {
		sets = r.plan.byClusterSet(hosts)
	}
	for _, members := range sets {
		if differences := findDifferences(members, values); len(differences) > 0 {
			r.refuseMismatch(members[0], play, p, differences)
			ok = false
		}
	}
	return ok
}

// findDifferences returns the values that differ between hosts, sorted by name: "etcd: 3.5.16 on db1, db2; 3.5.30 on
// db3". A host without a value is not compared.
func findDifferences(hosts []string, values map[string]map[string]string) []string {
	var names, list []string
	for _, host := range hosts {
		names = slices.AppendSeq(names, maps.Keys(values[host]))
	}
	slices.Sort(names)
	for _, what := range slices.Compact(names) {
		if difference := describeDifference(what, hosts, values); difference != "" {
			list = append(list, difference)
		}
	}
	return list
}

// describeDifference is findDifferences for one value. It returns "" if the hosts agree.
func describeDifference(what string, hosts []string, values map[string]map[string]string) string {
	byValue := map[string][]string{}
	for _, host := range hosts {
		if value, has := values[host][what]; has {
			byValue[value] = append(byValue[value], host)
		}
	}
	if len(byValue) < 2 {
		return ""
	}
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(byValue)) {
		parts = append(parts, fmt.Sprintf("%s on %s", value, strings.Join(byValue[value], ", ")))
	}
	return what + ": " + strings.Join(parts, "; ")
}

func (r *run) refuseMismatch(host string, play playbooks.Play, p playPart, differences []string) {
	hint := advice.Say("remove the cause of that difference, then run the same command again")
	if p.action.Name == "download" { // this phase compares the versions that the mirrors offer
		hint = advice.Say("give all hosts the same package repository, wait until their mirrors agree, " +
			"then run the same command again")
	}
	if action, _ := r.lookupAction(playbooks.RoleEntry{Role: p.action.Role, Action: p.action.Name}); action.SameVersion {
		hint = advice.Format("run %s, then run the same command again", versions.UpgradeCommand(p.action.Role))
	}
	r.forwardEvent(host, play.Name, runner.Event{
		Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: "all hosts match", State: runner.Failed,
		Failure: failureOf(runner.Refusing("the hosts differ, so the action runs on none of them: %s",
			strings.Join(differences, "; ")).Advise(hint)),
	})
}

// versionsResponse answers queries.Versions. All hosts of a cluster get the same answers, so that a host which has
// installed its packages meanwhile is no model for the others.
func (r *run) versionsResponse(from string) response {
	cached, _ := r.assistants.versions.LoadOrStore(r.plan.Cluster(from), response(sync.OnceValues(func() ([]byte, error) {
		return json.Marshal(r.collectVersions(r.plan.fleet.byName[from]))
	})))
	respond, _ := cached.(response)
	return respond
}

// collectVersions queries the machines of a host's cluster, and those of the run's source. A standby cluster that has
// no packages yet follows its partner.
func (r *run) collectVersions(m *member) []*rawAnswer {
	ask := func(peers []runner.Peer) []*rawAnswer {
		machines := lists.Map(peers, func(p runner.Peer) string { return cmp.Or(p.GuestOf, p.Name) })
		return r.consultHosts(machines, string(queries.Versions))
	}
	holdsAny := func(a *rawAnswer) bool {
		var held queries.ByName
		return json.Unmarshal(a.Value, &held) == nil && len(held) > 0
	}
	answers, model := ask(r.plan.Peers(m.cluster)), m.watch.Source
	if model == nil && !slices.ContainsFunc(answers, holdsAny) {
		model = m.watch.Partner
	}
	if model == nil {
		return answers
	}
	for _, answer := range ask(model.Hosts) {
		answer.Foreign = true
		answers = append(answers, answer)
	}
	return answers
}

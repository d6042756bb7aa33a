package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// candidate is a host whose survey says that its action is due.
type candidate struct {
	link    *link
	rank    int
	why     string
	refused *runner.Failure
}

// turns lets the hosts of each cluster act one at a time. Before each turn it
// surveys all remaining hosts again, because the leader may have changed.
func (r *run) turns(ctx context.Context, play playbooks.Play, p part, hosts []string) {
	var group sync.WaitGroup
	for _, members := range r.byCluster(hosts) {
		group.Go(func() {
			if !r.cluster(ctx, play, p, members) {
				r.stop()
			}
		})
	}
	group.Wait()
}

func (r *run) byCluster(hosts []string) map[string][]string {
	clusters := map[string][]string{}
	for _, host := range hosts {
		cluster := r.plan.fleet.byName[host].cluster
		clusters[cluster] = append(clusters[cluster], host)
	}
	return clusters
}

// cluster gives the hosts of one cluster their turns. It returns false if the
// run must end.
func (r *run) cluster(ctx context.Context, play playbooks.Play, p part, hosts []string) bool {
	done, again := map[string]bool{}, map[string]bool{}
	for !r.isStopped() {
		waiting := slices.DeleteFunc(r.present(hosts), func(l *link) bool { return done[l.host] })
		due, ok := r.survey(ctx, play, p, waiting, len(done) > 0)
		if !ok {
			return false
		}
		if len(due) == 0 && len(again) > 0 {
			maps.DeleteFunc(done, func(host string, _ bool) bool { return again[host] })
			clear(again)
			continue
		}
		if r.nothingToDo(due, waiting, play, p, hosts) {
			return true
		}
		if !r.options.Check && r.mayNotBegin(due, play, p, hosts, len(done) == 0) {
			return false
		}
		next := due[0]
		turn := *p.action
		turn.Rank, turn.Next, turn.After = next.rank, len(done) > 0, r.hasActed(next.link.host)
		more, err := r.turn(ctx, next.link, play, turn)
		if err != nil {
			r.stoppedAt(next.link.host, err, play, p, done, due[1:])
			return false
		}
		if p.once {
			return true
		}
		done[next.link.host] = true
		if more {
			again[next.link.host] = true
		} else {
			r.done(next.link, play, p)
		}
	}
	return true
}

// hasActed reports whether a host of the same cluster has had a turn in this run, and
// notes that one has now.
func (r *run) hasActed(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	cluster := r.plan.fleet.byName[host].cluster
	defer func() { r.acted[cluster] = true }()
	return r.acted[cluster]
}

// nothingToDo reports whether no host is due, or the restarts are postponed.
func (r *run) nothingToDo(due []candidate, waiting []*link, play playbooks.Play, p part, hosts []string) bool {
	switch {
	case len(due) == 0:
		r.nothingDue(waiting, play, p)
	case r.postponed(p, hosts):
		r.leave(due, play, p)
	default:
		return false
	}
	return true
}

// mayNotBegin refuses a turn if a host of the play has left the run. It refuses
// the first turn also if any host would refuse to begin.
func (r *run) mayNotBegin(due []candidate, play playbooks.Play, p part, hosts []string, first bool) bool {
	if missing := r.missing(hosts); len(missing) > 0 {
		r.refuse(due[0].link, play, p, missing)
		return true
	}
	return first && r.refusedBefore(due, play, p)
}

// stoppedAt tells which hosts are done, which are not, and how to continue. A
// refusal already says what to do, and the host may not need any repair. It does not
// know that the same command would start over.
func (r *run) stoppedAt(host string, err error, play playbooks.Play, p part, done map[string]bool, rest []candidate) {
	waiting := make([]string, len(rest))
	for i, c := range rest {
		waiting[i] = c.link.host
	}
	why := fmt.Sprintf("stopped at %s; done: %s; not touched: %s", host, list(slices.Sorted(maps.Keys(done))), list(waiting))
	var said *workerFailure
	refused := errors.As(err, &said) && said.failure.Kind == runner.KindRefused
	switch again := " the same command again" + r.instead(p) + ": it continues from there"; {
	case refused && r.instead(p) == "":
	case refused || r.isStopped():
		why += ". Run" + again
	default:
		why += ". Repair " + host + ", then run" + again
	}
	r.emit(runner.Event{Event: runner.EventNote, Play: play.Name, Role: p.action.Role, Action: p.action.Name, Why: why})
}

// instead returns what to write instead of variables with which the same
// command would start over.
func (r *run) instead(p part) string {
	action, _ := r.action(playbooks.RoleEntry{Role: p.action.Role, Action: p.action.Name})
	var text string
	for _, v := range action.Takes {
		if _, given := r.plan.given[v.Name]; given && v.GoesOn != "" {
			text += fmt.Sprintf(", with -e %s=%s in place of %s", v.GoesOn, r.began.UTC().Format(time.RFC3339), v.Name)
		}
	}
	return text
}

func list(hosts []string) string {
	if len(hosts) == 0 {
		return "none"
	}
	return strings.Join(hosts, ", ")
}

// nothingDue reports an unchanged step for hosts on which the action is not
// due.
func (r *run) nothingDue(links []*link, play playbooks.Play, p part) {
	for _, l := range links {
		r.event(l.host, play.Name, runner.Event{
			Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name,
			State: runner.Unchanged, Why: "nothing due",
		})
	}
}

// survey asks all hosts at once whether the action is due. It returns those on
// which it is, sorted by rank and then in the inventory's order.
func (r *run) survey(ctx context.Context, play playbooks.Play, p part, links []*link, next bool) ([]candidate, bool) {
	surveys, ok := r.ask(ctx, play, p, links, next)
	if !ok {
		return nil, false
	}
	return order(links, surveys), true
}

// ask surveys all hosts at once. A host that fails to answer leaves the run,
// and ask returns false.
func (r *run) ask(ctx context.Context, play playbooks.Play, p part, links []*link, next bool) ([]*wire.Surveyed, bool) {
	question := *p.action
	question.Next = next
	surveys := make([]*wire.Surveyed, len(links))
	index := map[*link]int{}
	for i, l := range links {
		index[l] = i
	}
	r.each(links, func(l *link) {
		l.play.Store(&play.Name)
		reply, err := l.call(ctx, r.withParked(l.host, wire.Request{Survey: &question}))
		switch {
		case err != nil:
		case reply.Surveyed == nil:
			err = l.unreachable(wire.ErrFrame)
		case reply.Surveyed.Failure != nil:
			err = &workerFailure{reply.Surveyed.Failure}
		}
		if err != nil {
			r.fail(l, play, err)
			return
		}
		surveys[index[l]] = reply.Surveyed
	})
	return surveys, !slices.Contains(surveys, nil)
}

func order(links []*link, surveys []*wire.Surveyed) []candidate {
	var due []candidate
	for i, s := range surveys {
		if s.Why != "" {
			due = append(due, candidate{link: links[i], rank: s.Rank, why: s.Why, refused: s.Refused})
		}
	}
	slices.SortStableFunc(due, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	return due
}

// missing returns the hosts of a play that have left the run.
func (r *run) missing(hosts []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		_, present := r.links[host]
		return present || r.mayLack(host)
	})
}

func (r *run) refuse(l *link, play playbooks.Play, p part, missing []string) {
	why, hint := "cannot be reached", "bring that host back or take it out of the inventory, then run pgrun again"
	if r.allFailed(missing) {
		why, hint = "failed earlier in this run", "repair what it reported, then run pgrun again"
	}
	r.event(l.host, play.Name, runner.Event{
		Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name, State: runner.Failed,
		Failure: &runner.Failure{
			Kind:  runner.KindRefused,
			Error: fmt.Sprintf("it interrupts a service, and %s %s", strings.Join(missing, ", "), why),
			Hint:  hint,
		},
	})
}

// allFailed reports whether every one of the hosts left the run by a step that failed.
func (r *run) allFailed(hosts []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(hosts, func(host string) bool { return r.counts[host].Failed == 0 })
}

// alike compares the values that must be the same on all hosts of a cluster
// before the first host acts. It returns false if a value differs or a host did
// not answer.
func (r *run) alike(ctx context.Context, play playbooks.Play, p part, hosts []string) bool {
	links := r.present(hosts)
	surveys, ok := r.ask(ctx, play, p, links, true)
	if !ok {
		return false
	}
	values := map[string]map[string]string{} // host, what, value
	for i, l := range links {
		values[l.host] = surveys[i].Alike
	}
	sets := r.byCluster(hosts)
	if p.shared {
		sets = r.plan.bySharing(hosts)
	}
	for _, members := range sets {
		if differences := differ(members, values); len(differences) > 0 {
			r.refuseUnlike(members[0], play, p, differences)
			ok = false
		}
	}
	return ok
}

// differ returns the values that differ between hosts, sorted by name: "etcd:
// 3.5.16 on db1, db2; 3.5.30 on db3". A host without a value is not compared.
func differ(hosts []string, values map[string]map[string]string) []string {
	found := map[string]map[string][]string{} // what, value, hosts
	for _, host := range hosts {
		for what, value := range values[host] {
			if found[what] == nil {
				found[what] = map[string][]string{}
			}
			found[what][value] = append(found[what][value], host)
		}
	}
	var list []string
	for _, what := range slices.Sorted(maps.Keys(found)) {
		if len(found[what]) < 2 {
			continue
		}
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(found[what])) {
			parts = append(parts, fmt.Sprintf("%s on %s", value, strings.Join(found[what][value], ", ")))
		}
		list = append(list, what+": "+strings.Join(parts, "; "))
	}
	return list
}

func (r *run) refuseUnlike(host string, play playbooks.Play, p part, differences []string) {
	r.event(host, play.Name, runner.Event{
		Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: "all hosts alike", State: runner.Failed,
		Failure: &runner.Failure{
			Kind:  runner.KindRefused,
			Error: "the hosts differ, so none of them acts: " + strings.Join(differences, "; "),
			Hint: "where versions differ, give all of them the same package source and wait until their mirrors agree; else " +
				"repair what is said above; then run the same command again",
		},
	})
}

package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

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
			Hint:  "where versions differ, give all of them the same package source and wait until their mirrors agree; else repair what is said above; then run the same command again",
		},
	})
}

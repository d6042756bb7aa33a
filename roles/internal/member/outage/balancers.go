package outage

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// Routes holds what each balancer reports about its way to the members.
type Routes []queries.Listing

// AskBalancers returns the routes of all balancers of the cluster, also of those that are not in the run.
func AskBalancers(ctx context.Context, o *runner.Observer) (Routes, error) {
	if o.Size("balancers") == 0 {
		return nil, nil
	}
	if o.Local {
		return Routes{{Host: "the balancers", Unknown: platform.ErrNobodyHolds.Error()}}, nil
	}
	return queries.Routes.Ask(ctx, o.Controller)
}

func reachesAnyMember(a queries.Listing) bool {
	return slices.Contains(slices.Collect(maps.Values(a.Value)), queries.Reachable)
}

// isCutOff reports whether a balancer has no clients to lose, while another one serves them.
func (r Routes) isCutOff(a queries.Listing) bool {
	return len(a.Value) > 0 && !reachesAnyMember(a) && slices.ContainsFunc(r, reachesAnyMember)
}

// Reaching returns the routes of the balancers that reach a member.
func (r Routes) Reaching(name string) Routes {
	return slices.DeleteFunc(slices.Clone(r), func(a queries.Listing) bool { return a.Value[name] != queries.Reachable })
}

// ListUnreachable returns health.Successor.Unreachable. A balancer that is down or cut off does not count.
func (r Routes) ListUnreachable(c rest.Cluster) map[string][]string {
	unreachable := map[string][]string{}
	for _, a := range r {
		if len(a.Value) == 0 || r.isCutOff(a) {
			continue
		}
		for _, m := range c.Members {
			if why := cmp.Or(a.Value[m.Name], "HAProxy's configuration lacks it"); why != queries.Reachable {
				unreachable[m.Name] = append(unreachable[m.Name], "the balancer "+a.Host+" ("+why+")")
			}
		}
	}
	return unreachable
}

// WarnOfUnchecked names the balancers that may not reach the next leader, although the step goes on.
func (r Routes) WarnOfUnchecked(t *runner.Target) {
	for _, a := range r {
		switch {
		case a.Unknown != "":
			t.Warn("it was not checked whether %s can reach the next leader of %s: %s", a.Host, t.Cluster, a.Unknown)
		case r.isCutOff(a):
			t.Warn("the balancer %s reaches no member of %s, so it will not reach the next leader either", a.Host, t.Cluster)
		}
	}
}

// ChooseSuccessor returns the candidates for a switchover: the best of those that the balancers, and
// another member, can reach. It prefers one that has replayed.
func (out *Outage) ChooseSuccessor(
	ctx context.Context, t *runner.Target, choice health.Successor, c rest.Cluster, snapshot rest.Snapshot,
) (candidates []string, predicted string, err error) {
	routes, err := AskBalancers(ctx, t.Observer)
	if err != nil {
		return nil, "", err
	}
	choice.Delayed, choice.Unreachable = rest.Delayed(t.View), routes.ListUnreachable(c)
	if err := addIsolated(ctx, t.Observer, c, choice.Unreachable); err != nil {
		return nil, "", err
	}
	if candidates, err = choice.Choose(withReplayLags(ctx, t.Observer, c, snapshot), snapshot); err != nil {
		return nil, "", err
	}
	if err := out.planRebuild(ctx, t, candidates[0], health.Differing(candidates[0], snapshot)); err != nil {
		return nil, "", err
	}
	routes.WarnOfUnchecked(t)
	return candidates, choice.Foretold(candidates, c, snapshot), nil
}

package haproxy

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// statusFacts reports which servers each port routes to.
func (r *Role) statusFacts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	text, err := r.fetchStats(ctx, o.Reader, "/;csv")
	if err != nil {
		return nil, err
	}
	lines, err := statisticsLines(text)
	if err != nil {
		return nil, err
	}
	var facts []runner.Fact
	for _, port := range r.listListeners(o.View) {
		servers, isFallback := listRouted(lines, port.Name)
		facts = append(facts, runner.Fact{Name: port.Name, Value: routedServers(port.Name, lines), Values: runner.Values{
			Figures: values.Figures{"fallback": values.Flag(isFallback)}, Lists: values.Lists{"servers": servers},
		}})
	}
	return facts, nil
}

// routedServers describes the servers of a proxy that get clients.
func routedServers(proxy string, lines []statsRow) string {
	switch servers, isFallback := listRouted(lines, proxy); {
	case len(servers) == 0:
		return "none"
	case isFallback:
		return strings.Join(servers, " ") + " (leads)"
	default:
		return strings.Join(servers, " ")
	}
}

// listRouted returns the servers of a proxy that are up. It returns the leader, as the fallback, only if no replica is.
func listRouted(lines []statsRow, proxy string) (servers []string, isFallback bool) {
	var standIn []string
	for _, l := range lines {
		server, as, _ := strings.Cut(l.server, ":")
		switch {
		case l.proxy != proxy || !l.isUp() || server == "FRONTEND" || server == "BACKEND":
		case as == "leader":
			standIn = append(standIn, server)
		case !slices.Contains(servers, server):
			servers = append(servers, server)
		}
	}
	if len(servers) == 0 {
		return standIn, true
	}
	return servers, false
}

// strikeAction kills a balancer for `pgrun drill --kill balancer`: the one with the virtual IP, or else the first.
func (r *Role) strikeAction() runner.Action {
	return runner.Action{
		Name: platform.ActionStrike, Takes: drillkit.DrillVariables(),
		Due: func(_ context.Context, o *runner.Observer) (string, error) {
			if drillkit.Killed(o) != drillkit.Balancer {
				return "", nil
			}
			return "it is a balancer", nil
		},
		Rank: func(ctx context.Context, o *runner.Observer) (int, error) {
			holds, err := virtual.Rank(ctx, o)
			return -holds, err
		},
		Do: func(ctx context.Context, t *runner.Target) error {
			away := time.Duration(0)
			if len(t.Group("balancers")) > 1 { // otherwise clients could only wait
				away = drillkit.Absence
			}
			return t.Ensure(ctx, drillkit.Crash("HAProxy", unit, away))
		},
	}
}

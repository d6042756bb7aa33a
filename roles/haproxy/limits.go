package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
)

// nearlyAllPercent is the share of a port's limit from which the status warns.
const nearlyAllPercent = 95

var (
	globalLimitLine = regexp.MustCompile(`(?m)^ *maxconn (\d+)$`) // the first one is in the section global
	maxMetric       = regexp.MustCompile(`(?m)^haproxy_process_max_connections (\d+)$`)
	currentMetric   = regexp.MustCompile(`(?m)^haproxy_process_current_connections (\d+)$`)
)

// newLimitFault never fails a run: the load is the application's.
func newLimitFault(object string, hinders runner.Ability) runner.Finding {
	f := runner.Finding{
		Code: fault.BalancerClientLimit, Object: object, Layer: runner.LayerClients, Kind: runner.FaultCause,
	}
	if hinders != 0 {
		f.Hinders, f.Harm = hinders, "new clients wait"
	}
	return f
}

// findLimits reports the connection limits at which clients wait. HAProxy neither rejects nor logs those of a port.
func (r *Role) findLimits(ctx context.Context, o *runner.Observer, rows []statsRow) (findings []runner.Finding) {
	for _, row := range rows {
		limit, _ := strconv.Atoi(row.limit)
		switch {
		case limit == 0 || r.abilitiesOf(row.proxy) == 0 || row.server == "BACKEND": // a backend's figure limits nothing
		case row.isNearlyFullPort(limit):
			findings = append(findings, r.explainPortLimit(ctx, o, row, rows))
		case row.isUp() && row.sessions >= limit:
			findings = append(findings, r.describeServerLimit(ctx, o, row, rows))
		}
	}
	metrics, _ := r.fetchStats(ctx, o.Reader, "/metrics?scope=global") // readVersions reports this error
	if limit := findNumber(maxMetric.FindSubmatch(metrics)); limit > 0 &&
		findNumber(currentMetric.FindSubmatch(metrics)) >= limit {
		what := fmt.Sprintf("HAProxy is at its global limit of %d connections, so new clients wait", limit)
		findings = append(findings, describeGlobalLimit(ctx, o, what))
	}
	return findings
}

// showLimits is the action queries.Limits. A limit that somebody has set by hand is not the application's doing.
func (r *Role) showLimits(ctx context.Context, o *runner.Observer) (answer queries.Reached, _ error) {
	text, err := r.fetchStats(ctx, o.Reader, "/;csv")
	if err != nil {
		return answer, err
	}
	rows, err := statisticsLines(text)
	if err != nil {
		return answer, err
	}
	for _, row := range rows {
		if r.abilitiesOf(row.proxy)&runner.Writes != 0 && row.isNearlyFullPort(r.MaxConnections) {
			answer = queries.Reached{queries.BalancerLimit: row.describeLimit(r.MaxConnections)}
		}
	}
	return answer, nil
}

func (row statsRow) isNearlyFullPort(limit int) bool {
	return row.server == "FRONTEND" && row.sessions*100 >= limit*nearlyAllPercent
}

// findNumber returns the number in the first group of a match, or 0.
func findNumber(match [][]byte) (n int) {
	if match != nil {
		n, _ = strconv.Atoi(string(match[1]))
	}
	return n
}

// abilitiesOf returns what clients do through a proxy.
func (r *Role) abilitiesOf(proxy string) runner.Ability {
	switch {
	case proxy == writes && r.ReplicasPort == 0:
		return runner.Writes | runner.Reads
	case proxy == writes || proxy == "pooled" || proxy == direct:
		return runner.Writes
	case proxy == "replicas" || proxy == "synchronous" || proxy == "asynchronous":
		return runner.Reads
	}
	return 0
}

func (row statsRow) describeLimit(limit int) string {
	what := fmt.Sprintf("HAProxy's %s port has %d of at most %d connections", row.proxy, row.sessions, limit)
	if row.sessions >= limit {
		what += ", so new clients wait"
	}
	return what
}

func (r *Role) explainPortLimit(ctx context.Context, o *runner.Observer, row statsRow, all []statsRow) runner.Finding {
	limit, _ := strconv.Atoi(row.limit)
	f, what := newLimitFault(row.proxy, 0), row.describeLimit(limit)
	if row.sessions >= limit {
		f = newLimitFault(row.proxy, r.abilitiesOf(row.proxy))
	}
	if limit < r.MaxConnections {
		return f.Cure(what, advice.Say(fmt.Sprintf("to set the limit to %d, ", r.MaxConnections)).Run("site.yml"))
	}
	holders, end := r.describeHolders(ctx, o, row, all)
	return f.Cure(what, end.Say("; or raise haproxy.max_connections, and ").Run("site.yml")).Explain("%s", holders)
}

func (r *Role) describeServerLimit(
	ctx context.Context, o *runner.Observer, row statsRow, all []statsRow,
) runner.Finding {
	name, abilities := row.proxy+"/"+row.server, r.abilitiesOf(row.proxy)
	f := newLimitFault(name, 0)
	what := fmt.Sprintf("HAProxy's server %s has %d of at most %s connections", name, row.sessions, row.limit)
	hasQueue := slices.ContainsFunc(all, func(other statsRow) bool { return other.proxy == row.proxy && other.queued > 0 })
	if hasQueue || abilities&runner.Writes != 0 { // readers may get another server
		what, f = what+", so new clients wait in its queue", newLimitFault(name, abilities)
	}
	return f.Cure(what, advice.Say("to lift this limit, which pgrun did not set, ").
		RunOn(o.Host.Name, "sudo "+formatSocketCommand(ctx, o, "set maxconn server "+name+" 0")))
}

// describeGlobalLimit assumes a lowered limit: the configured one is the sum of all others.
func describeGlobalLimit(ctx context.Context, o *runner.Observer, what string) runner.Finding {
	f := newLimitFault("global", runner.Writes|runner.Reads)
	text, _ := o.ReadFile(ctx, configPath, 0) // site.yml also replaces a file that is lost
	limit := findNumber(globalLimitLine.FindSubmatch(text))
	if limit == 0 {
		return f.Cure(what, advice.Run("site.yml"))
	}
	return f.Cure(what, advice.Say("to set the limit of its configuration file again, ").
		RunOn(o.Host.Name, "sudo "+formatSocketCommand(ctx, o, fmt.Sprint("set maxconn global ", limit))).
		Say("; or, if that file was edited, ").Run("site.yml"))
}

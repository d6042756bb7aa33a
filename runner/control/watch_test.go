package control

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// lookout reports what it knows about other clusters, and always reports a fault for stock, even if it is not allowed
// to.
type lookout struct {
	WatchedBy string `yaml:"watched_by" placement:"watcher"`
}

func (*lookout) Validate(*runner.View) {}

func (*lookout) Apply(context.Context, *runner.Target) error { return nil }

func (*lookout) Actions() []runner.Action {
	return []runner.Action{{Name: "status", Show: func(_ context.Context, o *runner.Observer) (status runner.Status, err error) {
		status.Add("knows", fmt.Sprintf("peers %d, by %v, others %d", len(o.Peers()), o.Watch.By, len(o.Watch.Clusters)))
		status.OtherFindings = map[string][]runner.Finding{"stock": {{Layer: runner.LayerMonitoring,
			Problem: advice.Problem{What: advice.Say("fault")}}}}
		return status, nil
	}}}
}

// Hosts of another cluster are not peers, and --limit does not change which cluster monitors which.
func TestWhatHostsKnowOfOtherClusters(t *testing.T) {
	const inv = `
all:
  vars: {pgmonitor: {watched_by: orders}}
  hosts:
    db1: {ansible_host: 10.0.0.1, cluster: {name: orders}}
    db2: {ansible_host: 10.0.0.2, cluster: {name: stock}}
    db3: {ansible_host: 10.0.0.3, cluster: {name: apart}}
  children:
    backup: {hosts: {db2: {}}}
    monitor: {hosts: {db1: {}, db3: {}}}
`
	const monitor, watched = "db1 : peers 1, by [], others 1", "db2 : peers 1, by [10.0.0.1], others 0"
	for limit, want := range map[string][]string{
		"":    {monitor, "db1 stock: fault", watched, "db3 : peers 1, by [], others 0"},
		"db1": {"db1 : fault", monitor}, // no report would show a fault of stock
		"db2": {watched},
	} {
		l := newLab(t)
		l.more = runner.Registry{{Name: "pgmonitor", New: func() runner.Role { return &lookout{} }}}
		_, problems := l.run(inv, "- {hosts: all, roles: [{role: pgmonitor, action: status}]}\n", func(o *Options) { o.Limit, o.Check, o.Shows = limit, true, true })
		var reported []string
		for _, e := range l.events {
			if e.Event == runner.EventStatus {
				reported = append(reported, e.Host+" "+e.Cluster+": "+e.Why)
			}
		}
		if slices.Sort(reported); problems != "" || !slices.Equal(reported, want) {
			t.Errorf("limit %q: %s%q, want %q", limit, problems, reported, want)
		}
	}
}

package statuspage

import (
	"sync"
	"time"

	"github.com/pgrun/pgrun/command/internal/advice"
	"github.com/pgrun/pgrun/command/internal/auditreport"
	"github.com/pgrun/pgrun/command/internal/historyreport"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// Collector is a reporter that sorts the events of a read-only run into clusters.
type Collector struct {
	report.Reporter
	Clusters []*Cluster // set by Close

	mu      sync.Mutex
	plan    *control.Plan
	details map[string][]details.Detail
	history *historyreport.Collector
	audited map[string]*auditreport.Host
	render  func(runner.Event) runner.Event
}

// NewCollector returns a collector for a run. period is that of its history.
func NewCollector(plan *control.Plan, period history.Period) *Collector {
	c := &Collector{
		plan: plan, details: map[string][]details.Detail{}, history: historyreport.NewCollector(period, time.Now),
		render: report.Clean,
	}
	c.Reporter = report.StatusData(plan.Hosts, plan.Cluster, c.addCluster)
	return c
}

// RenderWith implements advice.Diagnoser.
func (c *Collector) RenderWith(render func(runner.Event) runner.Event) {
	c.render = func(e runner.Event) runner.Event { return report.Clean(render(e)) }
	if status, isDiagnoser := c.Reporter.(advice.Diagnoser); isDiagnoser {
		status.RenderWith(render)
	}
}

// StartAudit makes the checks of the inventory. The run must have the action audit.Action.
func (c *Collector) StartAudit(inv *inventory.Inventory, registry runner.Registry) {
	c.audited = map[string]*auditreport.Host{}
	for _, name := range c.plan.Hosts {
		if c.audited[name] != nil {
			continue
		}
		for _, p := range c.plan.Peers(c.plan.Cluster(name)) {
			c.audited[p.Name] = auditreport.NewHost(inv, registry, p)
		}
	}
}

// Event implements report.Reporter.
func (c *Collector) Event(e runner.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.history.Event(e); historyreport.IsOwn(e) && e.Failure == nil { // a log that cannot be read is no fault
		return
	}
	e = report.Clean(e)
	if host := c.audited[e.Host]; host != nil {
		host.AddEvent(c.render(e))
	}
	if d, ok := record.Parse[details.Detail](e); ok {
		c.details[e.Host] = append(c.details[e.Host], d)
	} else if e.Action != audit.Action {
		c.Reporter.Event(e)
	}
}

func (c *Collector) addCluster(status report.ClusterStatus) {
	cluster := &Cluster{ClusterStatus: status, Peers: c.plan.Peers(status.Name), Details: c.details}
	cluster.History = c.history.Build(status.Name, cluster.Peers, c.plan.IsAllowed)
	var hosts []*auditreport.Host
	for _, p := range cluster.Peers {
		if c.plan.IsAllowed(p.Name) {
			hosts = append(hosts, c.audited[p.Name])
		} else {
			cluster.Skipped = append(cluster.Skipped, p.Name)
		}
	}
	if c.audited != nil {
		cluster.Audit = new(auditreport.Build(status.Name, hosts, cluster.Skipped))
	}
	c.Clusters = append(c.Clusters, cluster)
}

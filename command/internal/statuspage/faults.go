package statuspage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/runner"
)

// Answer is one line of the impact.
type Answer struct {
	Question, Class string
	runner.Verdict
}

// ListImpact returns the lines below a cluster's verdict. What a healthy cluster lacks, its inventory does not promise.
func (c *Cluster) ListImpact() []Answer {
	if c.Impact == (runner.Impact{}) {
		return nil
	}
	answers := []Answer{
		{Question: "Can write", Verdict: c.Impact.Writes}, {Question: "Can read", Verdict: c.Impact.Reads},
		{Question: "Can fail over", Verdict: c.Impact.Failover}, {Question: "Can restore", Verdict: c.Impact.Restore},
	}
	for i, a := range answers {
		if a.State == diagnosis.VerdictYes {
			answers[i].Class = "good"
		} else if len(c.Faults) > 0 {
			answers[i].Class = "bad"
		}
	}
	return answers
}

// Fault is a fault with the hosts that it is about.
type Fault struct {
	Hosts   []string
	Text    string
	Effects []Fault

	reports []runner.Event // of this fault, without its effects
}

// Finding returns that of the first report.
func (f Fault) Finding() runner.Finding { return f.reports[0].Finding }

// ListSteps returns the advice.
func (f Fault) ListSteps() []layout.Step { return layout.ListSteps(f.Finding().Steps...) }

// FormatHeadline returns the hosts and what is wrong. It names no host twice.
func (f Fault) FormatHeadline() string {
	hosts, what := strings.Join(f.Hosts, ", "), f.reports[0].Problem().What.String()
	if strings.HasPrefix(what, hosts+" ") {
		return what
	}
	return hosts + ": " + what
}

// ListFaults returns each cause once.
func (c *Cluster) ListFaults() (causes []Fault) {
	for _, e := range c.Faults {
		if last := len(causes) - 1; e.Effect && last >= 0 && e.Why != causes[last].Text {
			causes[last].Effects = addReport(causes[last].Effects, e, e.Host)
		} else {
			causes = addReport(causes, e, cmp.Or(c.findSubject(e), e.Host))
		}
	}
	return causes
}

// addReport merges the equal reports of several hosts.
func addReport(list []Fault, e runner.Event, host string) []Fault {
	at := slices.IndexFunc(list, func(f Fault) bool { return f.Text == e.Why })
	if at < 0 {
		at, list = len(list), append(list, Fault{Text: e.Why})
	}
	list[at].Hosts, list[at].reports = lists.AppendNew(list[at].Hosts, host), append(list[at].reports, e)
	return list
}

// listCausesOn returns the reports of the causes that are about a host.
func (c *Cluster) listCausesOn(host string) (reports []runner.Event) {
	for _, f := range c.ListFaults() {
		reports = append(reports, f.reports...)
	}
	return slices.DeleteFunc(reports, func(e runner.Event) bool { return c.findSubject(e) != host })
}

// findSubject returns the host that a fault is about, or "" for the whole cluster. Every member reports the faults of
// the others, so it is not always the one that reports it.
func (c *Cluster) findSubject(e runner.Event) string {
	f := e.Finding
	suspects := f.Hosts
	if f.Layer == runner.LayerReplication && len(suspects) > 1 { // a replica's fault may also lie with its leader
		leaders := c.listLeaders()
		suspects = slices.DeleteFunc(slices.Clone(suspects), func(host string) bool { return slices.Contains(leaders, host) })
	}
	switch {
	case f.Layer == runner.LayerMonitoring:
		return ""
	case len(suspects) == 1 && f.Layer != runner.LayerClients:
		return suspects[0]
	case len(suspects) > 1 && (f.Layer == runner.LayerDatabase || f.Layer == runner.LayerReplication):
		return ""
	}
	return e.Host
}

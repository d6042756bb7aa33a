// Package auditreport combines what the hosts report to `pgrun audit`, applies the waivers, and prints the findings.
package auditreport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Host is one audited host.
type Host struct {
	runner.Peer
	Waivers map[string]string // reasons by check
	Results []audit.Result
	Errors  []string // why results may be missing
}

// AddEvent records a result, or a reason why there is none.
func (h *Host) AddEvent(e runner.Event) {
	switch r, isResult := audit.ParseEvent(e); {
	case isResult:
		h.Results = append(h.Results, r)
	case e.Failure != nil:
		h.Errors = append(h.Errors, e.Failure.String())
	case e.State == runner.Failed && (e.Action == audit.Action || e.Role == ""):
		h.Errors = append(h.Errors, e.Why)
	}
}

// Report is the audit of one cluster.
type Report struct {
	Cluster  string
	Skipped  []string  // hosts that --limit excludes
	Findings []Finding // one for each check, the open ones first
}

// Finding is the outcome of a check in a cluster.
type Finding struct {
	ID     string        `json:"id"`
	Source string        `json:"source"`
	Title  string        `json:"title"`
	State  audit.State   `json:"state"`
	Seen   []Observation `json:"seen,omitempty"`
	Reason string        `json:"reason,omitempty"` // of the waiver
	audit.Fix
}

// Observation is what some hosts have seen alike.
type Observation struct {
	Hosts []string `json:"hosts,omitempty"`
	Text  string   `json:"text"`
}

func (o Observation) String() string {
	return strings.TrimPrefix(strings.Join(o.Hosts, ", ")+": "+o.Text, ": ")
}

// Build returns the report for a cluster's hosts.
func Build(name string, hosts []*Host, skipped []string) Report {
	r := Report{Cluster: name, Skipped: skipped}
	for _, c := range audit.Checks() {
		r.Findings = append(r.Findings, combineResults(c, hosts))
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(a.State, b.State) })
	return r
}

func combineResults(c audit.Check, hosts []*Host) Finding {
	blank := Finding{ID: c.ID, Source: c.Source, Title: c.Title, State: audit.Manual}
	f := blank
	if c.Manual {
		return f
	}
	for _, h := range hosts {
		for _, r := range h.listResults(c) {
			if r.State < f.State {
				f = blank
				f.State = r.State
			}
			if r.State == f.State {
				f.addResult(h, r, h.adaptFix(cmp.Or(r.Fix, c.Fix)))
			}
		}
	}
	if f.State == audit.Manual {
		f.State, f.Seen = audit.Unknown, []Observation{{Text: "no host in this run could make this check"}}
	}
	return f
}

// adaptFix does not advise hardening where the inventory has it.
func (h *Host) adaptFix(fix audit.Fix) audit.Fix {
	switch {
	case !fix.Hardening:
	case !cluster.IsHardened(h.Peer):
		fix.Inventory = strings.TrimSpace("cluster: {hardening: cis}\n" + fix.Inventory)
	default:
		fix.Advice = appendOnce(fix.Advice, "; ", "cluster.hardening is set: run site.yml and any restart that is due, "+
			"or remove your own setting that overrides it")
	}
	return fix
}

// listResults returns a host's results for a check, after its waiver. Silence is not a pass.
func (h *Host) listResults(c audit.Check) (results []audit.Result) {
	for _, r := range h.Results {
		if r.ID != c.ID {
			continue
		}
		if r.State == audit.Open && h.Waivers[c.ID] != "" {
			r.State = audit.Waived
		}
		results = append(results, r)
	}
	// One result is due for each group.
	if due := slices.DeleteFunc(slices.Clone(c.Groups), func(g string) bool { return !h.In(g) }); len(results) < len(due) {
		why := cmp.Or(strings.Join(h.Errors, "; "), "it reported no result")
		return append(results, audit.Result{ID: c.ID, State: audit.Unknown, Seen: why})
	}
	return results
}

func (f *Finding) addResult(h *Host, r audit.Result, fix audit.Fix) {
	at := slices.IndexFunc(f.Seen, func(o Observation) bool { return o.Text == r.Seen })
	if at < 0 {
		at, f.Seen = len(f.Seen), append(f.Seen, Observation{Text: r.Seen})
	}
	f.Seen[at].Hosts = append(f.Seen[at].Hosts, h.Name)
	if r.State == audit.Waived {
		f.Reason = appendOnce(f.Reason, "; ", h.Waivers[f.ID])
	}
	if r.State == audit.Open {
		f.Inventory, f.Advice = appendOnce(f.Inventory, "\n", fix.Inventory), appendOnce(f.Advice, "; ", fix.Advice)
	}
}

func appendOnce(text, separator, more string) string {
	if strings.Contains(text, more) {
		return text
	}
	return strings.TrimPrefix(text+separator+more, separator)
}

// List returns the findings in a state.
func (r Report) List(state audit.State) []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.State != state })
}

// IsOK reports whether every check was made, and none is open.
func (r Report) IsOK() bool { return r.Findings[0].State > audit.Unknown }

// Summary counts the findings of each state.
func (r Report) Summary() string {
	var parts []string
	for state := audit.Open; state <= audit.Manual; state++ {
		if n := len(r.List(state)); n > 0 || state == audit.Open {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	return strings.Join(parts, ", ")
}

// Unchecked is a reason why some checks could not be made.
type Unchecked struct {
	Why string
	IDs []string
}

// ListUnchecked groups the checks that could not be made: a host that is down is the reason for nearly all.
func (r Report) ListUnchecked() (list []Unchecked) {
	for _, f := range r.List(audit.Unknown) {
		for _, seen := range f.Seen {
			at := slices.IndexFunc(list, func(u Unchecked) bool { return u.Why == seen.String() })
			if at < 0 {
				at, list = len(list), append(list, Unchecked{Why: seen.String()})
			}
			list[at].IDs = append(list[at].IDs, f.ID)
		}
	}
	return list
}

// Package statuspage renders the status of clusters, and their audit, as one self-contained HTML page.
package statuspage

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/command/internal/auditreport"
	"github.com/pgrun/pgrun/command/internal/historyreport"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/runner"
)

// Page is what one run has found.
type Page struct {
	Time     time.Time
	Version  string // of pgrun
	Clusters []*Cluster
}

// Cluster is what is known of one cluster.
type Cluster struct {
	report.ClusterStatus
	Peers   []runner.Peer
	Skipped []string                    // hosts that --limit excludes
	Details map[string][]details.Detail // by host
	Partner string                      // its source or standby cluster
	Connect []Field
	Audit   *auditreport.Report
	History historyreport.Report

	page *Page
}

// Field is a labelled value.
type Field struct{ Name, Value string }

//go:embed *.tmpl style.css
var templates embed.FS

// Write renders the page. It writes nothing if that fails.
func (p Page) Write(w io.Writer) error {
	p.Clusters = slices.Clone(p.Clusters)
	for _, c := range p.Clusters {
		c.page = &p
	}
	slices.SortStableFunc(p.Clusters, func(a, b *Cluster) int {
		return cmp.Compare(min(1, len(b.Faults)), min(1, len(a.Faults)))
	})
	parsed, err := template.New("page.html.tmpl").Funcs(template.FuncMap{
		"join": func(list []string) string { return strings.Join(list, ", ") }, "spans": splitCode,
		"utc": func() *time.Location { return time.UTC },
	}).ParseFS(templates, "*")
	if err != nil {
		return fmt.Errorf("cannot parse the page's template: %w", err)
	}
	var text bytes.Buffer
	if err := parsed.Execute(&text, p); err != nil {
		return fmt.Errorf("cannot render the page: %w", err)
	}
	if _, err := text.WriteTo(w); err != nil {
		return fmt.Errorf("cannot write the page: %w", err)
	}
	return nil
}

// Verdict is the page's heading.
func (p Page) Verdict() string {
	switch faulty := p.CountFaulty(); {
	case len(p.Clusters) == 1:
		return p.Clusters[0].Name + " is " + p.Clusters[0].State
	case faulty == 0:
		return fmt.Sprintf("All %d clusters are healthy", len(p.Clusters))
	case faulty == 1:
		return fmt.Sprintf("1 of %d clusters is not healthy", len(p.Clusters))
	default:
		return fmt.Sprintf("%d of %d clusters are not healthy", faulty, len(p.Clusters))
	}
}

// CountFaulty returns the number of clusters with faults.
func (p Page) CountFaulty() (n int) {
	for _, c := range p.Clusters {
		n += min(1, len(c.Faults))
	}
	return n
}

// HasFailedAudit reports whether a finding is open, or a check could not be made.
func (p Page) HasFailedAudit() bool {
	return slices.ContainsFunc(p.Clusters, func(c *Cluster) bool { return c.Audit != nil && !c.Audit.IsOK() })
}

// ListManual returns the checks that an audit leaves to people, or nil without an audit.
func (p Page) ListManual() []auditreport.Finding { return p.Clusters[0].listFindings(audit.Manual) }

// ListFindings returns the checks that are open or waived.
func (c *Cluster) ListFindings() []auditreport.Finding {
	return c.listFindings(audit.Open, audit.Waived)
}

// ListPassed returns the checks that have passed or do not apply.
func (c *Cluster) ListPassed() []auditreport.Finding {
	return c.listFindings(audit.Passed, audit.NotApplicable)
}

func (c *Cluster) listFindings(states ...audit.State) (list []auditreport.Finding) {
	for _, state := range states {
		if c.Audit != nil {
			list = append(list, c.Audit.List(state)...)
		}
	}
	return list
}

// Span is a part of a message.
type Span struct {
	Text   string
	IsCode bool
}

// splitCode finds the commands that a message has in backquotes.
func splitCode(message string) (spans []Span) {
	if strings.Count(message, "`")%2 == 1 {
		return []Span{{Text: message}}
	}
	for i, text := range strings.Split(message, "`") {
		spans = append(spans, Span{text, i%2 == 1})
	}
	return spans
}

func formatTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.DateTime) }

func formatSize(bytes int64) string {
	switch size := float64(bytes); {
	case size >= 1e12:
		return fmt.Sprintf("%.1f TB", size/1e12)
	case size >= 1e9:
		return fmt.Sprintf("%.1f GB", size/1e9)
	default:
		return fmt.Sprintf("%.0f MB", math.Ceil(size/1e6))
	}
}

package auditreport

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules/quote"
)

const howToClose = `Merge the lines into the inventory and run site.yml. To accept a finding instead:
  cluster: {audit_waivers: {"NUMBER or NAME": the reason}}
`

// WriteText prints the findings that are open, waived or not checked; with verbose, all.
func WriteText(w io.Writer, reports []Report, verbose bool) error {
	parts := lists.Map(reports, func(r Report) string { return r.formatText(verbose) })
	if slices.ContainsFunc(reports, func(r Report) bool { return len(r.List(audit.Open)) > 0 }) {
		parts = append(parts, howToClose)
	}
	_, err := io.WriteString(w, quote.Printable(strings.Join(parts, "\n")))
	return err
}

func (r Report) formatText(verbose bool) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %s\n", r.Cluster, r.Summary())
	if len(r.Skipped) > 0 {
		fmt.Fprintf(&text, "  not audited (--limit or --local): %s\n", strings.Join(r.Skipped, ", "))
	}
	addField := func(label, value string) {
		for line := range strings.Lines(value) {
			fmt.Fprintf(&text, "    %-11s%s\n", label, strings.TrimRight(line, "\n"))
			label = ""
		}
	}
	for _, u := range r.ListUnchecked() {
		fmt.Fprintf(&text, "\n  not checked: %s\n", strings.Join(u.IDs, ", "))
		addField("why", u.Why)
	}
	for _, f := range r.Findings {
		if f.State == audit.Unknown || f.State > audit.Waived && !verbose {
			continue
		}
		fmt.Fprintf(&text, "\n  %s: %s %s\n", f.State, f.Source, f.ID)
		addField("expected", f.Title)
		for _, seen := range f.Seen {
			addField("seen", seen.String())
		}
		addField("reason", f.Reason)
		addField("inventory", f.Inventory)
		addField("advice", f.Advice)
	}
	return text.String()
}

// jsonLine is either a cluster or a check.
type jsonLine struct {
	Event   string   `json:"event"`
	Cluster string   `json:"cluster"`
	OK      *bool    `json:"ok,omitempty"`
	Skipped []string `json:"skipped,omitempty"`
	*Finding
}

// WriteJSON prints a line for each cluster, followed by one for each of its checks.
func WriteJSON(w io.Writer, reports []Report) error {
	var lines []jsonLine
	for _, r := range reports {
		lines = append(lines, jsonLine{Event: "cluster", Cluster: r.Cluster, OK: new(r.IsOK()), Skipped: r.Skipped})
		for _, f := range r.Findings {
			lines = append(lines, jsonLine{Event: "check", Cluster: r.Cluster, Finding: &f})
		}
	}
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	for _, line := range lines {
		if err := out.Encode(line); err != nil {
			return err
		}
	}
	return nil
}

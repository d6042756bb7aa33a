package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/runner"
)

// diagnose returns the faults of a cluster, one for each cause, and their impact.
func (s *statusView) diagnose(cluster string) ([]diagnosis.Fault, runner.Impact) {
	isOther := func(e runner.Event) bool { return s.clusterFor(e) != cluster }
	ordered := slices.DeleteFunc(diagnosis.Order(s.faults, s.hosts), isOther)
	records := s.inOrder(slices.DeleteFunc(slices.Clone(s.records), isOther))
	faults, impact := diagnosis.Diagnose(records, ordered, s.hosts)
	for i, f := range faults {
		faults[i].Cause = s.render(f.Cause)
		for _, events := range [][]runner.Event{f.Repeats, f.Effects} {
			for j, e := range events {
				events[j] = s.render(e)
			}
		}
	}
	return faults, impact
}

// impactLine is one answer of the impact.
type impactLine struct {
	label string
	runner.Verdict
}

func listImpact(i runner.Impact) []impactLine {
	if i == (runner.Impact{}) {
		return nil
	}
	return []impactLine{
		{"can write", i.Writes}, {"can read", i.Reads}, {"can fail over", i.Failover}, {"can restore", i.Restore},
	}
}

// formatImpact returns the lines below a cluster's verdict. A healthy cluster lacks only what its inventory does not
// promise, which is no cause for alarm.
func (s *statusView) formatImpact(impact runner.Impact, healthy bool) string {
	var text strings.Builder
	for _, line := range listImpact(impact) {
		c := yellow
		switch {
		case line.State == diagnosis.VerdictYes:
			c = green
		case healthy:
			c = plain
		case line.State == diagnosis.VerdictNo:
			c = red
		}
		state := s.view.colorize(c, string(line.State))
		fmt.Fprintf(&text, "  %-13s  %s: %s\n", line.label, state, cleanLine(line.Why))
	}
	return text.String()
}

// formatFaults returns each cause, and below it its effects or their number.
func (s *statusView) formatFaults(faults []diagnosis.Fault) string {
	var out strings.Builder
	var causes []runner.Event
	for i, f := range faults {
		causes = append(causes, f.Cause)
		if i > 0 {
			out.WriteString("\n")
		}
		out.WriteString(s.view.formatFault(red, formatHosts(f.Hosts()), f.Cause))
		for _, e := range f.ListVariants() {
			out.WriteString(s.view.formatVariant(e, f.Cause))
		}
		out.WriteString(s.view.formatEffects(mergeEqual(f.Effects)))
	}
	return out.String() + s.view.formatCodeLegend(causes)
}

// formatVariant returns what differs in another host's report of a fault.
func (v *view) formatVariant(e, cause runner.Event) string {
	own, first := splitFault(e), splitFault(cause)
	if slices.Equal(own.steps, first.steps) {
		own.steps = nil
	}
	// A rejection differs only in the replica's address.
	if strings.ReplaceAll(own.detail, e.Host, cause.Host) == first.detail || own.detail == first.detail ||
		e.Finding.Code == fault.ReplicationRejected && !v.Verbose {
		own.detail = ""
	}
	return v.indentText("Likewise on "+e.Host+": "+own.headline, belowFault) + v.formatDetail(own.detail,
		belowFault+"  ") +
		v.formatAdvice(own.steps, belowFault+"  ")
}

func (v *view) formatEffects(effects []remark) string {
	if len(effects) > 0 && !v.Verbose {
		return belowFault + v.colorize(dim, describeFolded(len(effects))) + "\n"
	}
	var text strings.Builder
	for _, effect := range effects {
		f := splitFault(effect.event)
		line := "Effect on " + formatHosts(effect.hosts) + ": " + f.headline + formatCodeAndQuery(effect.event)
		text.WriteString(v.indentText(line, belowFault) + v.formatDetail(f.detail, belowFault+"  ") +
			v.formatAdvice(f.steps, belowFault+"  "))
	}
	return text.String()
}

func describeFolded(n int) string {
	if n == 1 {
		return "(1 effect; -v shows it)"
	}
	return fmt.Sprintf("(%d effects; -v shows them)", n)
}

// mergeEqual returns each distinct fault with all hosts that report it.
func mergeEqual(events []runner.Event) []remark {
	var list []remark
	for _, e := range events {
		text := describeFault(e)
		i := slices.IndexFunc(list, func(r remark) bool { return r.text == text })
		if i < 0 {
			i, list = len(list), append(list, remark{text: text, event: e})
		}
		list[i].hosts = lists.AppendNew(list[i].hosts, e.Host)
	}
	return list
}

// faultText returns the role, what is wrong, and what to do.
func faultText(e runner.Event) string {
	if prefix := e.Role + ": "; e.Role != "" && !strings.HasPrefix(e.Why, prefix) { // a refusal already has the prefix
		return prefix + e.Why
	}
	return e.Why
}

// describeFault is faultText with the code and the query.
func describeFault(e runner.Event) string { return faultText(e) + formatCodeAndQuery(e) }

// hasCode reports whether a fault has a code that tells a reader something.
func hasCode(e runner.Event) bool { return e.Finding.Code != "" && e.Finding.Code != fault.Other }

func formatCodeAndQuery(e runner.Event) (text string) {
	if hasCode(e) {
		text = " [" + string(e.Finding.Code) + "]"
	}
	if e.Finding.Query != "" {
		text += "\nquery: " + cleanLine(e.Finding.Query)
	}
	return text
}

// formatCodeLegend links the codes of the faults to their entries in the manual.
func (v *view) formatCodeLegend(faults []runner.Event) string {
	var anchors []string
	for _, e := range faults {
		if anchor := "#" + string(e.Finding.Code); hasCode(e) && !slices.Contains(anchors, anchor) {
			anchors = append(anchors, anchor)
		}
	}
	if len(anchors) == 0 {
		return ""
	}
	return "  " + v.colorize(dim, "(see docs/troubleshooting.md"+strings.Join(anchors, ", ")+")") + "\n"
}

// foldEffect counts a fault that a run's diagnosis shows only with -v, and reports whether e is one. A repeat of the
// cause adds its host to the cause's line.
func (v *view) foldEffect(e runner.Event) bool {
	switch {
	case e.Step != platform.StepDiagnosis || e.Event == runner.EventStart:
	case !e.Effect:
		v.lastCause = e
	case !v.Verbose && faultText(e) != faultText(v.lastCause):
		v.folded++
		return true
	}
	return false
}

// diagnosisSection returns the faults that fail a run, and what also goes for those that it only warns of.
func (v *view) diagnosisSection() string {
	text := v.formatSection(red, "DIAGNOSIS: causes come first", v.faults, describeFault)
	if v.folded > 0 {
		text += "  " + describeFolded(v.folded) + "\n"
	}
	return text + v.formatCodeLegend(slices.Concat(v.faults.list, v.warnings.list))
}

package historyreport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/run/report"
)

func (e Entry) describeChange() string {
	from, to := cmp.Or(e.From, "an unknown member"), cmp.Or(e.Host, "an unknown member")
	text := "from " + from + " to " + to
	switch {
	case e.Kind == KindNoLeader:
		return from + " stopped being the leader, and no member has been since"
	case e.Kind == KindBootstrap:
		return to + " became the first leader"
	case e.Kind == KindPromotion:
		text = "the standby cluster became the primary, with the leader " + to
	case e.Kind == KindDemotion:
		text = "the cluster became a standby cluster, with the leader " + to
	case e.Kind == KindRestart:
		text = to + " became the leader again"
	case e.From == "" || e.Kind == KindRestore:
		text = to + " became the leader"
	}
	if e.Timeline > 0 {
		text += fmt.Sprintf(", timeline %d", e.Timeline)
	}
	switch gap := e.WithoutLeader; {
	case gap != nil:
		qualifier := map[Precision]string{AtMost: "at most ", About: "about "}[gap.Precision]
		text += ", " + qualifier + duration.Measured(time.Duration(gap.MS)*time.Millisecond) + " without a leader"
	case e.Cause != "" || e.Kind == KindSwitchover:
		text += "; the time without a leader is not known"
	}
	return text
}

func (s Starter) String() string { return s.Playbook + " by " + s.User }

func (e Entry) describeRun() string {
	r := e.Run
	text := r.String()
	if r.Login != "" {
		text += " (login " + r.Login + ")"
	}
	hosts := strings.Join(r.Hosts, " ")
	if r.Ended.IsZero() {
		return text + ": changes on " + hosts + "; it still runs, or was cut off"
	}
	text += fmt.Sprintf(": %s on %s in %s", report.Count(r.Changed, "change"), hosts,
		duration.Measured(r.Ended.Sub(e.Time)))
	if r.Failed {
		text += "; it failed"
	} else if r.IsInterrupted {
		text += "; it was interrupted"
	}
	return text
}

// ListRemarks returns the sentences that follow the entry's text.
func (e Entry) ListRemarks() (remarks []string) {
	if e.Cause != "" {
		remarks = append(remarks, "cause: "+e.Why)
	} else if e.Why != "" {
		remarks = append(remarks, e.Why)
	}
	if e.EarlyRelease != "" {
		remarks = append(remarks, "the leader key of "+e.From+" was released early: "+e.EarlyRelease)
	}
	if e.During != nil {
		remarks = append(remarks, "during "+e.During.String())
	}
	return append(remarks, listKeys(e.Revision)...)
}

// Format returns the line as `pgrun history` shows it.
func (q Quote) Format(zone *time.Location) string {
	return toOneLine(fmt.Sprintf("%s %s %s: %s", q.Time.In(zone).Format("15:04:05.000"), q.Host, q.Service, q.Text))
}

// toOneLine keeps a host from forging an entry with a newline.
func toOneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// timeLayout is one word, which --since and --until of `pgrun logs` accept.
const timeLayout = time.RFC3339

// WriteText prints the entries of each cluster to stdout, and the warnings to stderr.
func WriteText(stdout, stderr io.Writer, reports []Report, zone *time.Location) error {
	var text, warnings strings.Builder
	for i, r := range reports {
		if i > 0 {
			text.WriteString("\n")
		}
		r.formatText(&text, zone)
		for _, w := range r.Warnings {
			fmt.Fprintf(&warnings, "warning: %s: %s\n", cmp.Or(w.Host, r.Cluster), toOneLine(w.Why))
		}
	}
	if _, err := io.WriteString(stdout, text.String()); err != nil {
		return fmt.Errorf("cannot write the history: %w", err)
	}
	fmt.Fprint(stderr, warnings.String())
	return nil
}

func (r Report) formatText(text *strings.Builder, zone *time.Location) {
	period := "since " + r.Period.Since.In(zone).Format(timeLayout)
	if !r.Period.Until.IsZero() {
		period += ", until " + r.Period.Until.In(zone).Format(timeLayout)
	}
	switch {
	case len(r.Entries) > 0:
	case slices.ContainsFunc(r.Warnings, func(w Warning) bool { return w.Kind != "" }):
		period = "it is unknown what happened " + period + ": not all logs could be read"
	default:
		period = "nothing was found " + period
	}
	fmt.Fprintf(text, "%s: %s\n", r.Cluster, period)
	if len(r.Unasked) > 0 {
		fmt.Fprintf(text, "The logs of %s were not asked for.\n", strings.Join(r.Unasked, ", "))
	}
	for _, e := range r.Entries {
		fmt.Fprintf(text, "%s  %-13s  %s\n", e.Time.In(zone).Format(timeLayout), e.Kind, toOneLine(e.Text))
		for _, remark := range e.ListRemarks() {
			fmt.Fprintf(text, "    %s\n", toOneLine(remark))
		}
		for _, q := range e.Lines {
			fmt.Fprintf(text, "      %s\n", q.Format(zone))
		}
	}
	if r.EarlierRevisions > 0 {
		fmt.Fprintf(text, "The hosts have %s from before that time: --since shows more.\n",
			report.Count(r.EarlierRevisions, "revision"))
	}
	if r.Earlier > 0 {
		fmt.Fprintf(text, "Patroni's history has %s before that time: --since shows more.\n",
			report.Count(r.Earlier, "promotion"))
	}
}

// origin begins each line of JSON.
type origin struct {
	Event   string `json:"event"`
	Cluster string `json:"cluster"`
}

// WriteJSON prints one line for each entry and warning.
func WriteJSON(w io.Writer, reports []Report) error {
	type entryLine struct {
		origin
		Entry
	}
	type warningLine struct {
		origin
		Warning
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	for _, r := range reports {
		for _, e := range r.Entries {
			if err := encoder.Encode(entryLine{origin{"history", r.Cluster}, e}); err != nil {
				return fmt.Errorf("cannot encode the history: %w", err)
			}
		}
		for _, warning := range r.Warnings {
			_ = encoder.Encode(warningLine{origin{"warning", r.Cluster}, warning}) // it has only strings
		}
	}
	if _, err := io.WriteString(w, text.String()); err != nil {
		return fmt.Errorf("cannot write the history: %w", err)
	}
	return nil
}

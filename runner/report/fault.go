package report

import (
	"cmp"
	"strings"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// belowFault is the indentation of the lines that belong to a fault.
const belowFault = "    "

// splitFault returns a fault's finding with the headline, the detail and the advice that a reader sees.
func splitFault(e runner.Event) runner.Finding {
	e.Finding.Text = e.Why
	f := e.Finding.Split()
	f.What, f.Detail = strings.TrimPrefix(f.What, e.Role+": "), advice.FormatSentence(f.Detail)
	// A bare error, such as "connection refused", does not say which service it is about.
	isBare := !hasCode(e) || f.Code == fault.CheckFailed || f.Code == fault.StateUnknown
	if isBare && !strings.Contains(strings.ToLower(f.What), e.Role) {
		f.What = e.Role + ": " + f.What
	}
	return f
}

// formatFault returns a fault as a paragraph:
//
//	db1: the password of role "app" has expired  [password-expired]
//	  It was valid until 2020-01-01 00:00 UTC.
//	  Change valid_until in the inventory, and run:
//	    pgrun site.yml -i inventory.yml
func (v *view) formatFault(c color, hosts string, e runner.Event) string {
	f := splitFault(e)
	headline := f.What
	if hosts != "" && !strings.HasPrefix(headline, hosts+" ") && !strings.HasPrefix(headline, hosts+": ") {
		headline = hosts + ": " + headline
	}
	lines := wrapText(headline, v.columnsLeft(len(belowFault)))
	text := "  " + v.colorize(c, strings.Join(lines, "\n"+belowFault))
	if hasCode(e) {
		code, gap := "["+string(f.Code)+"]", "  "
		if displayWidth(lines[len(lines)-1]+gap+code) > v.columnsLeft(len(belowFault)) {
			gap = "\n" + belowFault
		}
		text += gap + v.colorize(dim, code)
	}
	return text + "\n" + v.formatDetail(f.Detail, belowFault) +
		v.withLabel("Query: ", plain, cleanLine(f.Query), belowFault) + v.formatAdvice(f.Advice.ListSteps(), belowFault)
}

func (v *view) formatDetail(detail, indent string) string {
	if detail == "" {
		return ""
	}
	return v.indentText(advice.FormatSentence(detail), indent)
}

// formatAdvice returns each thing to do. A command is never wrapped, so that its line can be pasted.
func (v *view) formatAdvice(steps []advice.Step, indent string) string {
	var text strings.Builder
	for _, step := range steps {
		text.WriteString(v.indentText(step.Sentence, indent))
		for line := range strings.Lines(step.Command) {
			text.WriteString(indent + "  " + v.colorize(bold, strings.TrimSuffix(line, "\n")) + "\n")
		}
	}
	return text.String()
}

// splitFailure returns the parts of a failure, whether it is a refusal or an error with a hint.
func splitFailure(f *runner.Failure) (headline, detail string, steps []advice.Step) {
	headline = cmp.Or(f.What, f.Error)
	switch {
	case len(f.Next) > 0:
		for _, next := range f.Next {
			steps = append(steps, advice.Parse(next).ListSteps()...)
		}
	case f.Hint != "":
		headline, steps = strings.TrimSuffix(headline, ": "+f.Hint), advice.Parse(f.Hint).ListSteps()
	case f.Kind == runner.KindRefused:
		what, cure := advice.Cut(headline)
		headline, steps = what, cure.ListSteps()
	}
	return headline, f.Why, steps
}

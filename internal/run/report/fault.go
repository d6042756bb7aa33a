package report

import (
	"strings"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/runner"
)

// belowFault is the indentation of the lines that belong to a fault.
const belowFault = "    "

// shownFault is a fault as a reader sees it.
type shownFault struct {
	headline, detail string
	steps            []layout.Step
}

func splitFault(e runner.Event) shownFault {
	p, code := e.Problem(), e.Finding.Code
	headline, more, _ := strings.Cut(strings.TrimPrefix(p.What.String(), e.Role+": "), "\n")
	// A bare error, such as "connection refused", does not say which service it is about.
	isBare := !hasCode(e) || code == fault.CheckFailed || code == fault.StateUnknown
	if isBare && !strings.Contains(strings.ToLower(headline), e.Role) {
		headline = e.Role + ": " + headline
	}
	detail := strings.TrimSpace(more + "\n" + p.Why.String())
	return shownFault{headline, layout.FormatSentence(detail), layout.ListSteps(p.Steps...)}
}

// formatFault returns a fault as a paragraph:
//
//	db1: the password of role "app" has expired  [password-expired]
//	  It was valid until 2020-01-01 00:00 UTC.
//	  Change valid_until in the inventory, and run:
//	    pgrun site.yml -i inventory.yml
func (v *view) formatFault(c color, hosts string, e runner.Event) string {
	f := splitFault(e)
	headline := f.headline
	if hosts != "" && !strings.HasPrefix(headline, hosts+" ") && !strings.HasPrefix(headline, hosts+": ") {
		headline = hosts + ": " + headline
	}
	lines := wrapText(headline, v.columnsLeft(len(belowFault)))
	text := "  " + v.colorize(c, strings.Join(lines, "\n"+belowFault))
	if hasCode(e) {
		code, gap := "["+string(e.Finding.Code)+"]", "  "
		if displayWidth(lines[len(lines)-1]+gap+code) > v.columnsLeft(len(belowFault)) {
			gap = "\n" + belowFault
		}
		text += gap + v.colorize(dim, code)
	}
	return text + "\n" + v.formatDetail(f.detail, belowFault) +
		v.withLabel("Query: ", plain, cleanLine(e.Finding.Query), belowFault) + v.formatAdvice(f.steps, belowFault)
}

func (v *view) formatDetail(detail, indent string) string {
	if detail == "" {
		return ""
	}
	return v.indentText(layout.FormatSentence(detail), indent)
}

// formatAdvice returns each thing to do. A command is never wrapped, so that its line can be pasted.
func (v *view) formatAdvice(steps []layout.Step, indent string) string {
	var text strings.Builder
	for _, step := range steps {
		text.WriteString(v.indentText(step.Sentence, indent))
		for line := range strings.Lines(step.Command) {
			text.WriteString(indent + "  " + v.colorize(bold, strings.TrimSuffix(line, "\n")) + "\n")
		}
	}
	return text.String()
}

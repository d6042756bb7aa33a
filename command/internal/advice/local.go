package advice

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/quote"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
)

// Localizer is a reporter for a run with --local, whose operator may have no SSH. It adds the flag to the advised
// commands that this host can carry out alone. It takes the events of a Completer.
type Localizer struct {
	report.Reporter
	As string // the value of --as, or ""
}

// Event implements report.Reporter.
func (l Localizer) Event(e runner.Event) {
	isOther := func(host string) bool { return host != e.Host }
	// A run's diagnosis has no findings, so it does not tell which host a fault is about.
	isOwnFault := e.Event == runner.EventStatus && e.Step == "" && !slices.ContainsFunc(e.Finding.Hosts, isOther)
	e.Why = command.ReplaceAllStringFunc(e.Why, func(quoted string) string {
		words := strings.Fields(strings.Trim(quoted, "`"))
		isAlone := !strings.HasSuffix(words[1], ".yml") || words[1] == "site.yml" && isOwnFault
		if i := slices.Index(words, "-l"); i >= 0 && i+1 < len(words) {
			isAlone = isAlone && slices.Contains(strings.Split(strings.Trim(words[i+1], "'"), ","), e.Host)
		}
		if !isAlone || slices.Contains(words, "--local") {
			return quoted
		}
		if quoted = strings.TrimSuffix(quoted, "`") + " --local"; l.As != "" {
			quoted += " --as " + quote.ShellIfNeeded(l.As)
		}
		return quoted + "`"
	})
	l.Reporter.Event(e)
}

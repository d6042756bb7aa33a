// Package advice completes the pgrun commands that messages advise, so that they can be pasted. Hosts write the
// messages, and do not know with which flags the operator reaches them.
package advice

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/quote"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
)

// Completer is a reporter that completes the commands in events, and passes them on.
type Completer struct {
	report.Reporter
	// Flags are the arguments that select the inventory and the login.
	Flags []string
	// Limit returns the hosts of a host's cluster, or nil if the inventory has no other cluster.
	Limit func(host string) []string
	// Cluster returns the name of a host's cluster, or "".
	Cluster func(host string) string
	// SharesMachine reports whether a host's cluster shares a machine with another. They are upgraded together.
	SharesMachine func(host string) bool
	// IsAttended is true if a person reads the output. Commands then have no consent, so that pasting one shows the plan
	// and asks. A script's commands get it, since nobody could answer.
	IsAttended bool
}

var (
	command      = regexp.MustCompile("`pgrun (status|logs|history|[a-z-]+\\.yml)[^`]*`")
	barePlaybook = regexp.MustCompile(`\b([Rr]un) ([a-z-]+\.yml(?: -e \w+=[\w.-]*\w)*)($|[,;:.]| to )`)

	// consentFlag also matches the JSON form, in which the command that resumes a procedure has some values.
	consentFlag = regexp.MustCompile(` -e (consent=[\w.,-]*\w|'\{"consent":"[^"]*"\}')`)
	// consentStep matches advice that has the flag outside a command: "run this again with -e consent=orders".
	consentStep = regexp.MustCompile(`( with|\bpass) -e consent=([\w.,-]*\w)`)
	// rejoinCommand matches the one command that has nothing but its consent to say which cluster it changes.
	rejoinCommand = regexp.MustCompile("`pgrun region-rejoin\\.yml[^`]* -e consent=([\\w.-]+)[^`]*`")
)

// Event implements report.Reporter.
func (c Completer) Event(e runner.Event) {
	if e.Step == runner.StepDiagnosis || e.Event == runner.EventStatus {
		e.Why = barePlaybook.ReplaceAllString(e.Why, "$1 `pgrun $2`$3")
	}
	e.Why = c.completeText(e.Why, e.Host)
	if e.Failure != nil {
		f := *e.Failure
		f.Next = slices.Clone(f.Next)
		for i, step := range f.Next {
			f.Next[i] = c.completeText(step, e.Host)
		}
		for _, text := range []*string{&f.Error, &f.What, &f.Why, &f.Hint} {
			*text = c.completeText(*text, e.Host)
		}
		e.Failure = &f
	}
	c.Reporter.Event(e)
}

// removeConsent rewrites advice so that pgrun asks the operator, and says what to answer where that is not obvious.
func removeConsent(text string) string {
	if !strings.Contains(text, "consent") {
		return text
	}
	text = rejoinCommand.ReplaceAllString(text, "$0 (type $1 at the prompt)")
	text = consentStep.ReplaceAllStringFunc(text, func(step string) string {
		_, name, _ := strings.Cut(step, "=")
		if strings.HasPrefix(step, "pass") {
			return "type " + name + " at the prompt"
		}
		return " on a terminal, and type " + name + " at the prompt"
	})
	return consentFlag.ReplaceAllString(text, "")
}

func (c Completer) completeText(text, host string) string {
	if c.IsAttended {
		text = removeConsent(text)
	}
	if !strings.Contains(text, "`pgrun ") {
		return text
	}
	return command.ReplaceAllStringFunc(text, func(quoted string) string {
		words := strings.Fields(strings.Trim(quoted, "`"))
		if slices.Contains(words, "-i") {
			return quoted
		}
		flags := c.Flags
		if cluster := c.Cluster(host); cluster != "" && !c.IsAttended && lacksConsent(words) {
			flags = append([]string{"-e", "consent=" + cluster}, flags...)
		}
		switch hosts := strings.Join(c.Limit(host), ","); {
		case hosts == "" || !isForOneCluster(words[1]) && (!isPartialUpgrade(words) || c.SharesMachine(host)):
		case slices.Contains(words, "-l"):
			quoted = strings.Replace(quoted, " -l 'all,", " -l '"+hosts+",", 1)
		default:
			flags = append(slices.Clip(flags), "-l", hosts)
		}
		var more strings.Builder
		for _, flag := range flags {
			more.WriteString(" " + quote.ShellIfNeeded(flag))
		}
		return strings.TrimSuffix(quoted, "`") + more.String() + "`"
	})
}

// isForOneCluster reports whether a playbook must not reach the inventory's other clusters when it repairs one.
func isForOneCluster(playbook string) bool {
	return slices.Contains([]string{
		"backup.yml", "pause.yml", "recover-quorum.yml", "reinit.yml", "restart.yml", "restore-copy.yml", "restore.yml",
		"resume.yml", "switchover.yml", "clone.yml", "destroy.yml", "start.yml", "stop.yml",
		"major-upgrade.yml", "major-upgrade-undo.yml", "backup-expire.yml",
	}, playbook)
}

// isPartialUpgrade reports whether a command upgrades only some roles, which is advised to repair one cluster.
func isPartialUpgrade(words []string) bool {
	return words[1] == "rolling-upgrade.yml" && slices.Contains(words, "-t")
}

// lacksConsent reports whether a command would be rejected, without a terminal, for want of -e consent.
func lacksConsent(words []string) bool {
	settles := func(word string) bool {
		return word == "--check" || strings.HasPrefix(word, "consent=") || strings.HasPrefix(word, "rehearse=")
	}
	return !slices.ContainsFunc(words, settles) && slices.Contains([]string{
		"restore.yml", "major-upgrade.yml", "major-upgrade-undo.yml", "recover-quorum.yml", "destroy.yml", "drill.yml",
		"backup-expire.yml",
	}, words[1])
}

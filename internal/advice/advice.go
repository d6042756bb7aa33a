// Package advice says what to do about a fault: words, and the commands between them. Hosts make it, and the output
// renders it, since only the controller knows the flags with which the operator reaches the hosts.
package advice

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/quote"
)

// Advice is a sentence in parts. Its methods return a longer copy.
type Advice []Part

// Part is words, a command of pgrun, a shell command on a host, or a consent.
type Part struct {
	Words string `json:"words,omitempty"`
	// Args are pgrun's arguments, from the playbook or subcommand on.
	Args  []string `json:"args,omitempty"`
	Host  string   `json:"host,omitempty"`
	Shell string   `json:"shell,omitempty"`
	// Consent is the cluster to name in a command that the words describe. A command in Args has it as -e consent=NAME.
	Consent string `json:"consent,omitempty"`
}

const (
	run           = "run "
	consentPrefix = "with -e consent="
)

// Consent is "with -e consent=CLUSTER". A person is told to type the name at the prompt instead.
func Consent(cluster string) Advice { return Advice{{Consent: cluster}} }

// Say begins advice with words.
func Say(words string) Advice { return Advice{{Words: words}} }

// Run begins advice with "run `pgrun ARGS`".
func Run(args ...string) Advice { return Advice{}.Run(args...) }

// RunOn begins advice with "run `SHELL` on HOST".
func RunOn(host, shell string) Advice { return Advice{}.RunOn(host, shell) }

// RunInDatabase is "run `SQL` in the database NAME" for each statement, so that each gets a line of its own.
func RunInDatabase(database string, statements ...string) string {
	steps := make([]string, len(statements))
	for i, sql := range statements {
		steps[i] = fmt.Sprintf("run `%s` in the database %s", sql, database)
	}
	return strings.Join(steps, "; then ")
}

// Say adds words, which bring their own spaces.
func (a Advice) Say(words string) Advice { return a.Add(Say(words)) }

// Run adds "run `pgrun ARGS`".
func (a Advice) Run(args ...string) Advice { return a.Say(run).Command(args...) }

// RunOn adds "run `SHELL` on HOST".
func (a Advice) RunOn(host, shell string) Advice { return a.Say(run).CommandOn(host, shell) }

// Command adds "`pgrun ARGS`".
func (a Advice) Command(args ...string) Advice { return a.Add(Advice{{Args: args}}) }

// CommandOn adds "`SHELL` on HOST".
func (a Advice) CommandOn(host, shell string) Advice {
	return a.Add(Advice{{Host: host, Shell: shell}})
}

// Add adds further advice.
func (a Advice) Add(more Advice) Advice { return slices.Concat(a, more) }

func (a Advice) String() string {
	var text strings.Builder
	for _, part := range a {
		text.WriteString(part.String())
	}
	return text.String()
}

func (p Part) String() string {
	switch {
	case p.Shell != "":
		return fmt.Sprintf("`%s` on %s", p.Shell, p.Host)
	case len(p.Args) > 0:
		return "`" + p.CommandLine() + "`"
	case p.Consent != "":
		return consentPrefix + p.Consent
	}
	return p.Words
}

// CommandLine returns what to paste into a shell, or "" if the part is no command.
func (p Part) CommandLine() string {
	if p.Shell != "" || len(p.Args) == 0 {
		return p.Shell
	}
	words := []string{"pgrun"}
	for _, arg := range p.Args {
		words = append(words, quote.ShellIfNeeded(arg))
	}
	return strings.Join(words, " ")
}

// CutRun returns the words before a closing "run ", with which Run and RunOn lead up to their command.
func (p Part) CutRun() (before string, found bool) {
	if strings.EqualFold(p.Words, run) { // a runbook begins with a capital
		return "", true
	}
	return strings.CutSuffix(p.Words, run)
}

// MapStrings returns a copy in which change has replaced every string that is printed. It drops the others.
func (a Advice) MapStrings(change func(string) string) (changed Advice) {
	for _, p := range a {
		switch {
		case p.Shell != "":
			changed = append(changed, Part{Host: change(p.Host), Shell: change(p.Shell)})
		case len(p.Args) > 0:
			args := make([]string, len(p.Args))
			for i, arg := range p.Args {
				args[i] = change(arg)
			}
			changed = append(changed, Part{Args: args})
		case p.Consent != "":
			changed = append(changed, Part{Consent: change(p.Consent)})
		case p.Words != "":
			changed = append(changed, Part{Words: change(p.Words)})
		}
	}
	return changed
}

// Truncate returns the first size bytes, and then the mark if there were more. A command is kept whole or not at all,
// since half of it may do something else.
func (a Advice) Truncate(size int, mark string) Advice {
	a = a.MapStrings(func(text string) string { return text })
	for i, p := range a {
		length := len(p.String())
		if length > size {
			return a[:i].Say(strings.ToValidUTF8(p.Words[:min(size, len(p.Words))], "") + mark)
		}
		size -= length
	}
	return a
}

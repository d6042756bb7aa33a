// Package advice says what is wrong and what to do about it: a Problem, whose sentences are words and the commands
// between them. A command stays a value from the host to the screen. There it gets the flags with which the operator
// reaches the hosts, and a line of its own. Words never become a command, so they may hold any name or error.
package advice

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules/quote"
)

// Text is a sentence in parts. Its methods return a changed copy.
type Text []Part

// Part is words, a command of pgrun, a command for a shell or psql, or a consent.
type Part struct {
	Words string `json:"words,omitempty"`
	// Args are pgrun's arguments, from the playbook or subcommand on.
	Args []string `json:"args,omitempty"`
	// Program is what the operator types before Args, if that is not pgrun. Only the controller sets it.
	Program string `json:"-"`
	// Shell is any other command. Host is where to run it, or "" if the words say that.
	Shell string `json:"shell,omitempty"`
	Host  string `json:"host,omitempty"`
	// Consent is the cluster to name in a command that the words describe. A command in Args has it as -e consent=NAME.
	Consent string `json:"consent,omitempty"`
}

const run = "run "

// Consent is "with -e consent=CLUSTER". A person is told to type the name at the prompt instead.
func Consent(cluster string) Text { return Text{{Consent: cluster}} }

// Say begins a text with words.
func Say(words string) Text { return Text{}.Say(words) }

// Run begins advice with "run `pgrun ARGS`".
func Run(args ...string) Text { return Text{}.Run(args...) }

// RunOn begins advice with "run `SHELL` on HOST".
func RunOn(host, shell string) Text { return Text{}.RunOn(host, shell) }

// Command begins a text with "`pgrun ARGS`".
func Command(args ...string) Text { return Text{}.Command(args...) }

// Join returns the texts that are not empty, with words between them.
func Join(texts []Text, separator string) (all Text) {
	for _, text := range texts {
		if len(all) > 0 && len(text) > 0 {
			all = all.Say(separator)
		}
		all = all.Add(text)
	}
	return all
}

// Say adds words, which bring their own spaces.
func (t Text) Say(words string) Text { return t.Add(Text{{Words: words}}) }

// Run adds "run `pgrun ARGS`".
func (t Text) Run(args ...string) Text { return t.Say(run).Command(args...) }

// RunOn adds "run `SHELL` on HOST".
func (t Text) RunOn(host, shell string) Text { return t.Say(run).CommandOn(host, shell) }

// Command adds "`pgrun ARGS`".
func (t Text) Command(args ...string) Text { return t.Add(Text{{Args: args}}) }

// CommandOn adds "`SHELL` on HOST".
func (t Text) CommandOn(host, shell string) Text {
	return t.Add(Text{{Host: host, Shell: shell}})
}

// Add adds further text. Words that meet become one part.
func (t Text) Add(more Text) Text {
	t = slices.Clone(t)
	for _, p := range more {
		switch last := len(t) - 1; {
		case p.isWords() && p.Words == "":
		case p.isWords() && last >= 0 && t[last].isWords():
			t[last].Words += p.Words
		default:
			t = append(t, p)
		}
	}
	if len(t) == 0 {
		return nil
	}
	return t
}

func (p Part) isWords() bool { return p.Shell == "" && len(p.Args) == 0 && p.Consent == "" }

// Or returns the text, or another if it is empty.
func (t Text) Or(other Text) Text {
	if len(t) == 0 {
		return other
	}
	return t
}

// Equal reports whether two texts read the same.
func (t Text) Equal(other Text) bool { return t.String() == other.String() }

// HasCommand reports whether the text has more than words.
func (t Text) HasCommand() bool {
	return slices.ContainsFunc(t, func(p Part) bool { return !p.isWords() })
}

// TrimSuffix returns the text without the given words at its end.
func (t Text) TrimSuffix(words string) Text {
	if last := len(t) - 1; last >= 0 && t[last].isWords() {
		return t[:last].Say(strings.TrimSuffix(t[last].Words, words))
	}
	return t
}

func (t Text) String() string {
	var text strings.Builder
	for _, part := range t {
		text.WriteString(part.String())
	}
	return text.String()
}

func (p Part) String() string {
	switch {
	case p.Shell != "" && p.Host != "":
		return "`" + p.Shell + "` on " + p.Host
	case p.Shell != "", len(p.Args) > 0:
		return "`" + p.CommandLine() + "`"
	case p.Consent != "":
		return "with -e consent=" + p.Consent
	}
	return p.Words
}

// CommandLine returns what to paste into a shell, or "" if the part is no command.
func (p Part) CommandLine() string {
	if p.Shell != "" || len(p.Args) == 0 {
		return p.Shell
	}
	words := []string{quote.ShellIfNeeded(cmp.Or(p.Program, "pgrun"))}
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
func (t Text) MapStrings(change func(string) string) (changed Text) {
	for _, p := range t {
		switch {
		case p.Shell != "":
			changed = append(changed, Part{Host: change(p.Host), Shell: change(p.Shell)})
		case len(p.Args) > 0:
			args := make([]string, len(p.Args))
			for i, arg := range p.Args {
				args[i] = change(arg)
			}
			changed = append(changed, Part{Program: p.Program, Args: args})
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
func (t Text) Truncate(size int, mark string) Text {
	t = t.MapStrings(func(text string) string { return text })
	if len(strings.TrimSuffix(t.String(), mark)) <= size {
		return t
	}
	for i, p := range t {
		length := len(p.String())
		if length > size {
			return t[:i].Say(strings.ToValidUTF8(p.Words[:max(0, min(size, len(p.Words)))], "") + mark)
		}
		size -= length
	}
	return t
}

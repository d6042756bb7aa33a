package report

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// failure describes a failure: the host, the step, the command with the end of
// its output, and what to do. A refusal has its parts on lines of their own.
//
//	failed     db2  etcd: start etcd.service  91 s
//	           the unit did not come up within 90 s
//	           play:       etcd
//	           command:    systemctl start etcd.service
//	           exit code:  1
//	           output:
//	             Job for etcd.service failed.
//	           what to do: journalctl -u etcd.service
func (v *view) failure(e runner.Event) string {
	f := e.Failure
	if f == nil {
		f = &runner.Failure{Error: e.Why}
		e.Failure = f
	}
	word, c := kindWord(f.Kind)
	what, output := title(e), ""
	if e.Output != f.Output {
		output = v.output(e.Output)
	}
	if brief := v.failures.briefly(e); brief != "" {
		return v.hold(e, said{state: word, color: c, text: strings.TrimLeft(what+brief, ", "), below: output})
	}
	text, wrong := v.flush()+v.heading(), cmp.Or(f.What, f.Error)
	if what == "" {
		text += v.row(word, c, e.Host, wrong, took(e.MS))
	} else {
		text += v.row(word, c, e.Host, what, took(e.MS)) + v.indented(wrong, belowStep)
	}
	return text + v.labelled("why:        ", plain, f.Why, belowStep) + output +
		v.labelled("play:       ", plain, e.Play, belowStep) + v.command(f) + v.advice(f)
}

// command describes the command that failed, if one did.
func (v *view) command(f *runner.Failure) string {
	text := v.labelled("command:    ", plain, quoted(f.Argv), belowStep)
	if len(f.Argv) > 0 || f.Code != 0 {
		text += belowStep + fmt.Sprintf("exit code:  %d\n", f.Code)
	}
	if out := modules.LastLines(f.Output, 20); !strings.Contains(f.Error, strings.TrimSpace(out)) {
		text += belowStep + "output:\n" + v.indented(out, belowStep+"| ")
	}
	return text
}

// advice says what to do. Several steps are numbered.
func (v *view) advice(f *runner.Failure) string {
	label, text := "what to do: ", ""
	if len(f.Next) < 2 {
		return v.labelled(label, bold, cmp.Or(strings.Join(f.Next, ""), f.Hint), belowStep)
	}
	for i, step := range f.Next {
		text += v.labelled(fmt.Sprintf("%s%d. ", label, i+1), bold, step, belowStep)
		label = strings.Repeat(" ", len(label))
	}
	return text
}

// labelled writes a text after a label and aligns its lines. Without a text there is no label.
func (v *view) labelled(label string, c color, text, under string) string {
	if text == "" {
		return ""
	}
	blank := under + strings.Repeat(" ", len(label))
	return under + v.paint(c, label) + strings.TrimPrefix(v.indented(text, blank), blank)
}

// quoted writes an argv so that it can be pasted into a shell.
func quoted(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		words[i] = arg
		if arg == "" || strings.ContainsAny(arg, " \t\n'\"$`\\|&;<>()*?[]{}~#!") {
			words[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.ReplaceAll(strings.Join(words, " "), "\n", " ")
}

// kindWord returns the word with which a failure begins, and its color.
func kindWord(kind string) (string, color) {
	switch kind {
	case runner.KindUnreachable, runner.KindRefused:
		return kind, bright
	case runner.KindLocked:
		return kind, red
	case runner.KindInterrupted:
		return "stopped", red
	}
	return "failed", red
}

const (
	// mostAlike is how many failures of one step are shown in full.
	mostAlike = 10
	// mostFailures is how many are shown in full at all.
	mostFailures = 100
	// mostFailuresOfHost is how many are shown in full of one host. An honest host
	// leaves the run with its first.
	mostFailuresOfHost = 3
)

// failures knows which failures were shown in full. Hosts that fail for the same
// reason, or in great number, share a line after that.
type failures struct {
	first map[string]string // the first host that failed for each reason
	steps map[string]int    // how many were shown of each step
	hosts map[string]int    // and of each host
	shown int
}

// briefly returns what is said of a failure that is not shown in full; "" for one
// that must be.
func (f *failures) briefly(e runner.Event) string {
	reason, step := reasonOf(e.Failure), e.Failure.Kind+"\n"+title(e)
	if host, known := f.first[reason]; known {
		return ", for the same reason as " + host
	}
	if f.steps[step] == mostAlike || f.hosts[e.Host] == mostFailuresOfHost || f.shown == mostFailures {
		return " (--log-file and --output json say why)"
	}
	f.first[reason] = e.Host
	f.steps[step]++
	f.hosts[e.Host]++
	f.shown++
	return ""
}

func reasonOf(f *runner.Failure) string {
	return fmt.Sprintf("%q %q %q %d", []string{f.Error, f.Hint, f.Output, f.What, f.Why}, f.Next, f.Argv, f.Code)
}

package report

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// formatFailure describes a failure: the host, the step, the command with the end of its output, and what to do. Each
// part of a refusal gets its own line.
//
//	failed     db2  etcd: start etcd.service  91 s
//	           the unit did not come up within 90 s
//	           play:       etcd
//	           command:    systemctl start etcd.service
//	           exit code:  1
//	           output:
//	             Job for etcd.service failed.
//	           To see why, run on db2:
//	             journalctl -u etcd.service
func (v *view) formatFailure(e runner.Event) string {
	f := e.Failure
	if f == nil {
		f = &runner.Failure{Problem: e.Problem()}
		e.Failure = f
	}
	word, c := kindWord(f.Kind)
	what, output := stepTitle(e), ""
	if e.Output != f.Output {
		output = v.formatOutput(e.Output)
	}
	if brief := v.failures.shortForm(e); brief != "" {
		return v.queueLine(e, lineContent{state: word, color: c, text: strings.TrimLeft(what+brief, ", "), below: output})
	}
	text := v.flushLines() + v.takeHeading()
	wrong, detail, steps := f.What.String(), f.Why.String(), layout.ListSteps(f.Steps...)
	if what == "" {
		text += v.formatRow(word, c, e.Host, wrong, formatElapsed(e.MS))
	} else {
		text += v.formatRow(word, c, e.Host, what, formatElapsed(e.MS)) + v.indentText(wrong, belowStep)
	}
	return text + v.formatDetail(detail, belowStep) + output +
		v.withLabel("play:       ", plain, e.Play, belowStep) + v.formatCommand(f) + v.formatAdvice(steps, belowStep)
}

// formatCommand describes the failed command, if there is one.
func (v *view) formatCommand(f *runner.Failure) string {
	text := v.withLabel("command:    ", plain, shellQuote(f.Argv), belowStep)
	if len(f.Argv) > 0 || f.Code != 0 {
		text += belowStep + fmt.Sprintf("exit code:  %d\n", f.Code)
	}
	if out := quote.LastLines(f.Output, 20); !strings.Contains(f.Error(), strings.TrimSpace(out)) {
		text += belowStep + "output:\n" + v.indentText(out, belowStep+"| ")
	}
	return text
}

// withLabel puts a label before text and aligns its lines. It returns "" for empty text.
func (v *view) withLabel(label string, c color, text, under string) string {
	if text == "" {
		return ""
	}
	blank := under + strings.Repeat(" ", len(label))
	return under + v.colorize(c, label) + strings.TrimPrefix(v.indentText(text, blank), blank)
}

// shellQuote formats an argv so that it can be pasted into a shell.
func shellQuote(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		words[i] = arg
		if arg == "" || strings.ContainsAny(arg, " \t\n'\"$`\\|&;<>()*?[]{}~#!") {
			words[i] = quote.Shell(arg)
		}
	}
	return strings.ReplaceAll(strings.Join(words, " "), "\n", " ")
}

// kindWord returns the word with which a failure begins, and its color.
func kindWord(kind advice.Kind) (string, color) {
	switch kind {
	case advice.KindUnreachable, advice.KindRefused:
		return string(kind), bright
	case advice.KindLocked:
		return string(kind), red
	case advice.KindInterrupted:
		return "stopped", red
	}
	return "failed", red
}

const (
	// maxFailuresPerStep is how many failures of one step are shown in full.
	maxFailuresPerStep = 10
	// maxFailures is how many failures are shown in full in total.
	maxFailures = 100
	// maxFailuresPerHost is how many failures of one host are shown in full. Only a compromised host reaches this limit,
	// because a host normally leaves the run after its first failure.
	maxFailuresPerHost = 3
)

// failureTracker records which failures were shown in full. Repeated failures, and failures beyond the limits, are
// shown as one short line.
type failureTracker struct {
	first map[string]string // the first host that failed for each reason
	steps map[string]int    // number shown, by step
	hosts map[string]int    // number shown, by host
	shown int
}

// shortForm returns the short text for a failure, or "" if the failure must be shown in full.
func (f *failureTracker) shortForm(e runner.Event) string {
	reason, step := reasonOf(e.Failure), string(e.Failure.Kind)+"\n"+stepTitle(e)
	if host, known := f.first[reason]; known {
		return ", for the same reason as " + host
	}
	if f.steps[step] == maxFailuresPerStep || f.hosts[e.Host] == maxFailuresPerHost || f.shown == maxFailures {
		return " (see --log-file or --output json for details)"
	}
	f.first[reason] = e.Host
	f.steps[step]++
	f.hosts[e.Host]++
	f.shown++
	return ""
}

func reasonOf(f *runner.Failure) string {
	return fmt.Sprintf("%q %q %q %d", f.String(), f.Output, f.Argv, f.Code)
}

//go:build integration || bench

package harness

import (
	"regexp"
	"strings"
	"testing"
)

// Output returns the run's stdout and stderr as a single line. An advised command, which has a line of its own on the
// screen, reads as in JSON: "run `COMMAND` on HOST".
func (r Result) Output() string {
	return strings.Join(strings.Fields(inlineCommands(r.Stdout+r.Stderr)), " ")
}

// Mentions reports whether the output contains a text, however the screen has laid its sentences out.
func (r Result) Mentions(text string) bool {
	out := r.Stdout + r.Stderr
	if sentence, isEnd := strings.CutSuffix(text, "."); isEnd && strings.Contains(out, sentence+"\n") {
		return true // a sentence on a line of its own has no full stop
	}
	if len(r.Events) > 0 && hasWords(strings.ReplaceAll(out, `\"`, `"`), text) {
		return true // JSON escapes the quotes around names
	}
	return strings.Contains(out, text) || hasWords(out, text) || hasWords(r.Output(), text)
}

// WantMentions checks that the output contains each string, regardless of line wrapping.
func (r Result) WantMentions(t *testing.T, texts ...string) Result {
	t.Helper()
	for _, text := range texts {
		if !r.Mentions(text) {
			t.Errorf("the output lacks %q:\n%s", text, Tail(r.Stdout+r.Stderr, 4000))
		}
	}
	return r
}

func (r Result) WantOutput(t *testing.T, text string) Result {
	t.Helper()
	if out := r.Stdout + r.Stderr; !r.Mentions(text) || strings.Contains(out, "panic:") ||
		strings.Contains(out, "goroutine ") {
		t.Errorf("the output has a panic or lacks %q:\n%s\n%s", text, Tail(r.failureOutput(), 6000),
			Tail(r.Stderr, 3000))
	}
	return r
}

// LabWarnings matches the warnings that are expected in containers, and for examples without alert receivers.
var LabWarnings = regexp.MustCompile(
	`has no watchdog|the clock is not synchronised|alerts are sent to nobody|has no TLS for`)

// NoOutage is the limit that no outage meets.
const NoOutage = "--max-outage=0"

// WantOutageRefused checks that a run was refused for its outage.
func (r Result) WantOutageRefused(t *testing.T) {
	t.Helper()
	r.Want(t, ExitRefused).WantMentions(t, "but --max-outage allows")
}

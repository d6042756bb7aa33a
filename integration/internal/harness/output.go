//go:build integration || bench

package harness

import (
	"regexp"
	"strings"
	"testing"
)

// Output returns the run's stdout and stderr as a single line.
func (r Result) Output() string { return strings.Join(strings.Fields(r.Stdout+r.Stderr), " ") }

// WantMentions checks that the output contains each string, regardless of line wrapping.
func (r Result) WantMentions(t *testing.T, texts ...string) Result {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.Output(), text) {
			t.Errorf("the output lacks %q:\n%s", text, Tail(r.Stdout+r.Stderr, 4000))
		}
	}
	return r
}

func (r Result) WantOutput(t *testing.T, text string) Result {
	t.Helper()
	if out := r.Stdout + r.Stderr; !strings.Contains(out, text) || strings.Contains(out, "panic:") ||
		strings.Contains(out, "goroutine ") {
		t.Errorf("the output has a panic or lacks %q:\n%s", text, Tail(out, 3000))
	}
	return r
}

// LabWarnings matches the warnings that are expected in containers, and for examples without alert receivers.
var LabWarnings = regexp.MustCompile(
	`has no watchdog|the clock is not synchronised|alerts are sent to nobody|has no TLS for`)

package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/runner"
)

// Answers returns a reporter for a single-task run. On Close it prints each distinct result once, below the hosts that
// returned it, with failures last. Notes and warnings are written to remarks immediately.
//
//	db1, db2 | changed
//	17.6
func Answers(w, remarks io.Writer, o Options) Reporter {
	return &answers{view: newView(o), w: w, remarks: remarks, last: map[string]runner.Event{}}
}

type answers struct {
	mu         sync.Mutex
	view       *view
	w, remarks io.Writer
	last       map[string]runner.Event // by host
}

func (a *answers) Event(e runner.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e = Clean(e)
	switch {
	case e.Event == runner.EventNote, e.Event == runner.EventWarning:
		fmt.Fprintf(a.remarks, "%s: %s\n", e.Event, strings.TrimPrefix(e.Host+": "+e.Why, ": "))
	case a.last[e.Host].Failure != nil: // the first failure is the cause
	case e.Event == runner.EventStep, e.Failure != nil:
		a.last[e.Host] = e
	}
}

// answer is the result of a task. Hosts with equal results are shown together.
type answer struct {
	rank  int // failures come last
	word  string
	color color
	text  string
	hint  string // laid out
}

// answerGroup is the hosts that returned the same result.
type answerGroup struct {
	answer
	hosts  []string
	errors []string // of unreachable hosts; kept separate because each contains the host's address
}

func (a *answers) answerOf(e runner.Event) answer {
	f := e.Failure
	switch {
	case f != nil && f.Kind == advice.KindUnreachable:
		return answer{rank: 2, word: "unreachable", color: bright, hint: a.formatHint(f)}
	case f != nil:
		return a.failedAnswer(f, cmp.Or(e.Output, f.Output))
	}
	result := answer{word: string(e.State), text: withNewline(cmp.Or(e.Output, e.Why)) + a.view.formatDiff(e.Diff)}
	switch e.State {
	case runner.Changed:
		result.color = yellow
		if a.view.Check {
			result.word = "to change"
		}
	case runner.Unchanged:
		result.word, result.color = "ok", green
	case runner.Skipped:
		result.color = cyan
	case runner.Failed:
		result.rank, result.color = 1, red
	}
	return result
}

func (a *answers) formatHint(f *runner.Failure) string {
	return a.view.formatAdvice(layout.ListSteps(f.Steps...), "")
}

func (a *answers) failedAnswer(f *runner.Failure, output string) answer {
	result := answer{rank: 1, text: withNewline(f.Describe().String()), hint: a.formatHint(f)}
	result.word, result.color = kindWord(f.Kind)
	if f.Code != 0 {
		result.word += fmt.Sprintf(" | exit code %d", f.Code)
	}
	if !strings.Contains(f.Error(), strings.TrimSpace(output)) {
		result.text += withNewline(output)
	}
	return result
}

// withNewline returns text with exactly one trailing newline, or "" if it is empty.
func withNewline(text string) string {
	if text = strings.TrimRight(text, "\n"); text == "" {
		return ""
	}
	return text + "\n"
}

func (a *answers) groupAnswers() []*answerGroup {
	var list []*answerGroup
	known := map[answer]*answerGroup{}
	for _, host := range slices.SortedFunc(maps.Keys(a.last), compareNatural) {
		e := a.last[host]
		result := a.answerOf(e)
		c := known[result]
		if c == nil {
			c = &answerGroup{answer: result}
			known[result], list = c, append(list, c)
		}
		c.hosts = append(c.hosts, host)
		if e.Failure != nil && e.Failure.Kind == advice.KindUnreachable {
			c.errors = append(c.errors, withNewline(e.Failure.Error()))
		}
	}
	slices.SortStableFunc(list, func(x, y *answerGroup) int { return cmp.Compare(x.rank, y.rank) })
	return list
}

// allNames lists every host, using ranges if there are many.
func allNames(hosts []string) string {
	const few = 8
	if len(hosts) <= few {
		return strings.Join(hosts, ", ")
	}
	return lists.Join(toRanges(hosts), ", ", hostRange.String)
}

func (a *answers) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var blocks []string
	for _, c := range a.groupAnswers() {
		block := a.view.colorize(c.color, allNames(c.hosts)+" | "+c.word) + "\n"
		block += c.text + strings.Join(slices.Compact(c.errors), "")
		blocks = append(blocks, block+c.hint)
	}
	clear(a.last)
	if _, err := io.WriteString(a.w, strings.Join(blocks, "\n")); err != nil {
		return fmt.Errorf("cannot write the report: %w", err)
	}
	return nil
}

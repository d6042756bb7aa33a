package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/runner"
)

// Answers returns a reporter for a run of one task. When it is closed it writes each answer
// once, below the hosts that gave it, and failures last. Notes and warnings go to remarks at once.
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
	last       map[string]runner.Event // of each host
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

// answer is what hosts have in common that are shown together.
type answer struct {
	rank  int // failures come last
	word  string
	color color
	text  string
	hint  string
}

// chorus is the hosts that gave one answer.
type chorus struct {
	answer
	hosts  []string
	errors []string // of unreachable hosts; each names its own address
}

func (a *answers) answerOf(e runner.Event) answer {
	f := e.Failure
	switch {
	case f != nil && f.Kind == runner.KindUnreachable:
		return answer{rank: 2, word: "unreachable", color: bright, hint: f.Hint}
	case f != nil:
		return failedAnswer(f, cmp.Or(e.Output, f.Output))
	}
	said := answer{word: string(e.State), text: ended(cmp.Or(e.Output, e.Why)) + a.view.diff(e.Diff)}
	switch e.State {
	case runner.Changed:
		said.color = yellow
		if a.view.Check {
			said.word = "to change"
		}
	case runner.Unchanged:
		said.word, said.color = "ok", green
	case runner.Skipped:
		said.color = cyan
	case runner.Failed:
		said.rank, said.color = 1, red
	}
	return said
}

func failedAnswer(f *runner.Failure, output string) answer {
	said := answer{rank: 1, text: ended(f.Error), hint: f.Hint}
	said.word, said.color = kindWord(f.Kind)
	if f.Code != 0 {
		said.word += fmt.Sprintf(" | exit code %d", f.Code)
	}
	if !strings.Contains(f.Error, strings.TrimSpace(output)) {
		said.text += ended(output)
	}
	return said
}

// ended returns a text with one end of line, or "".
func ended(text string) string {
	if text = strings.TrimRight(text, "\n"); text == "" {
		return ""
	}
	return text + "\n"
}

func (a *answers) choruses() []*chorus {
	var list []*chorus
	known := map[answer]*chorus{}
	for _, host := range slices.SortedFunc(maps.Keys(a.last), natural) {
		e := a.last[host]
		said := a.answerOf(e)
		c := known[said]
		if c == nil {
			c = &chorus{answer: said}
			known[said], list = c, append(list, c)
		}
		c.hosts = append(c.hosts, host)
		if e.Failure != nil && e.Failure.Kind == runner.KindUnreachable {
			c.errors = append(c.errors, ended(e.Failure.Error))
		}
	}
	slices.SortStableFunc(list, func(x, y *chorus) int { return cmp.Compare(x.rank, y.rank) })
	return list
}

// allNames names every host; many as ranges.
func allNames(hosts []string) string {
	const few = 8
	if len(hosts) <= few {
		return strings.Join(hosts, ", ")
	}
	var spans []string
	for _, s := range ranges(hosts) {
		spans = append(spans, s.String())
	}
	return strings.Join(spans, ", ")
}

func (a *answers) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var blocks []string
	for _, c := range a.choruses() {
		block := a.view.paint(c.color, allNames(c.hosts)+" | "+c.word) + "\n"
		block += c.text + strings.Join(slices.Compact(c.errors), "")
		blocks = append(blocks, block+a.view.labelled("what to do: ", bold, c.hint, ""))
	}
	clear(a.last)
	if _, err := io.WriteString(a.w, strings.Join(blocks, "\n")); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}

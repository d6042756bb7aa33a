//go:build integration

package integration

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
)

// killer kills controllers, each at a moment at which it killed none before. Workers end the step that goes on.
type killer struct {
	hit   map[string]bool
	only  string           // a part of the moments' names; "" is all
	plays []string         // in which it kills; nil is all
	most  int              // runs that are killed in a row
	seen  func(event)      // gets every event
	after func(*testing.T) // is called between a kill and the run that goes on
}

// run runs pgrun to its end, or kills it. It returns where; "" is nowhere.
func (k *killer) run(t *testing.T, kills bool, args ...string) (r result, at string) {
	t.Helper()
	p := prepare(t.Context(), t, append(args, "--output", "json")...)
	p.cmd.Stdout = io.MultiWriter(&p.stdout, &events{do: func(e event) {
		if k.seen != nil {
			k.seen(e)
		}
		name := moment(e)
		if !kills || at != "" || name == "" || k.hit[name] || !strings.Contains(name, k.only) {
			return
		}
		if (k.plays == nil || slices.Contains(k.plays, e.Play)) && p.cmd.Process.Kill() == nil {
			at, k.hit[name] = name, true
		}
	}})
	r = p.start(t).end(t)
	return r, at
}

// killAtChange runs pgrun, and kills it at the n-th event that reports a change. It fails if the run had ended.
func killAtChange(t *testing.T, n int, args ...string) {
	t.Helper()
	p := prepare(t.Context(), t, append(args, "--output", "json")...)
	changes := 0
	p.cmd.Stdout = io.MultiWriter(&p.stdout, &events{do: func(e event) {
		if e.Event != "step" || e.State != "changed" {
			return
		}
		if changes++; changes == n {
			t.Logf("killed at change %d: %s %s: %s", n, e.Host, e.Role, e.Step)
			_ = p.cmd.Process.Kill() // the state of the process says whether in time
		}
	}})
	r := p.start(t).end(t)
	if r.state.Exited() || slices.ContainsFunc(r.events, func(e event) bool { return e.Event == "recap" }) {
		t.Fatalf("the run ended with exit %d after %d changes, and was to be killed at change %d\n%s\n%s",
			r.code, changes, n, last(r.stdout, 3000), last(r.stderr, 2000))
	}
}

// moment names the beginning of an action, the middle of a step that takes long, its end, or the end of an action; "" is none
// of them. An action that all hosts carry out at once counts once.
func moment(e event) string {
	switch {
	case e.Play == "":
		return ""
	case e.Event == "start" && e.Step == e.Action:
		return e.Play + " begins"
	case e.Event == "start":
		return e.Play + ": " + e.Step + " goes on"
	case e.Event == "step" && e.State == "changed":
		return e.Play + ": " + e.Step + " ends"
	case e.Event == "done":
		return e.Play + " ends"
	}
	return ""
}

// events takes the lines of --output json.
type events struct {
	rest []byte
	do   func(event)
}

func (w *events) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	for {
		line, rest, whole := bytes.Cut(w.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		w.rest = rest
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			return 0, err
		}
		w.do(e)
	}
}

// goesOn runs a command again and again, until it ends by itself.
func (k *killer) goesOn(t *testing.T, c *cluster, args ...string) result {
	t.Helper()
	for left := k.most; ; left-- {
		r, at := k.run(t, left > 0, args...)
		if at == "" {
			return r
		}
		t.Logf("killed after %3.0f s: %s", r.took.Seconds(), at)
		c.unlocked(t)
		if k.after != nil {
			k.after(t)
		}
	}
}

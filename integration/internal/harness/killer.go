//go:build integration || bench

package harness

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
)

// Killer kills controllers, each at a moment at which it killed none before. Workers end the step that goes on.
type Killer struct {
	Hit       map[string]bool
	Only      string           // a part of the moments' names; "" is all
	Plays     []string         // in which it kills; nil is all
	MaxKills  int              // runs that are killed in a row
	OnEvent   func(Event)      // gets every event
	AfterKill func(*testing.T) // is called between a kill and the run that goes on
}

// Run runs pgrun to its end, or kills it. It returns where; "" is nowhere.
func (k *Killer) Run(t *testing.T, kills bool, args ...string) (r Result, at string) {
	t.Helper()
	p := Prepare(t.Context(), t, append(args, "--output", "json")...)
	p.Cmd.Stdout = io.MultiWriter(&p.stdout, &EventWriter{Do: func(e Event) {
		if k.OnEvent != nil {
			k.OnEvent(e)
		}
		name := killPoint(e)
		if !kills || at != "" || name == "" || k.Hit[name] || !strings.Contains(name, k.Only) {
			return
		}
		if (k.Plays == nil || slices.Contains(k.Plays, e.Play)) && p.Cmd.Process.Kill() == nil {
			at, k.Hit[name] = name, true
		}
	}})
	r = p.Start(t).Wait(t)
	return r, at
}

// KillAtChange runs pgrun, and kills it at the n-th event that reports a change. It fails if the run had ended.
func KillAtChange(t *testing.T, n int, args ...string) {
	t.Helper()
	p := Prepare(t.Context(), t, append(args, "--output", "json")...)
	changes := 0
	p.Cmd.Stdout = io.MultiWriter(&p.stdout, &EventWriter{Do: func(e Event) {
		if e.Event != "step" || e.State != "changed" {
			return
		}
		if changes++; changes == n {
			t.Logf("killed at change %d: %s %s: %s", n, e.Host, e.Role, e.Step)
			_ = p.Cmd.Process.Kill() // the state of the process says whether in time
		}
	}})
	r := p.Start(t).Wait(t)
	if r.State.Exited() || slices.ContainsFunc(r.Events, func(e Event) bool { return e.Event == "recap" }) {
		t.Fatalf("the run ended with exit %d after %d changes, and was to be killed at change %d\n%s\n%s",
			r.Code, changes, n, Tail(r.Stdout, 3000), Tail(r.Stderr, 2000))
	}
}

// killPoint names the beginning of an action, the middle of a step that takes long, its end, or the end of an action;
// "" is none of them. An action that all hosts carry out at once counts once.
func killPoint(e Event) string {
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

// EventWriter takes the lines of --output json.
type EventWriter struct {
	rest []byte
	Do   func(Event)
}

func (w *EventWriter) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	for {
		line, rest, whole := bytes.Cut(w.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		w.rest = rest
		var e Event
		if err := json.Unmarshal(line, &e); err != nil {
			return 0, err
		}
		w.Do(e)
	}
}

// RunUntilDone runs a command again and again, until it ends by itself.
func (k *Killer) RunUntilDone(t *testing.T, c *Cluster, args ...string) Result {
	t.Helper()
	for left := k.MaxKills; ; left-- {
		r, at := k.Run(t, left > 0, args...)
		if at == "" {
			return r
		}
		t.Logf("killed after %3.0f s: %s", r.Took.Seconds(), at)
		c.AwaitUnlocked(t)
		if k.AfterKill != nil {
			k.AfterKill(t)
		}
	}
}

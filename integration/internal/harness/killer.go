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

// Killer kills the controller of each run at a kill point that it has not used before. Workers still finish their
// current step.
type Killer struct {
	Hit       map[string]bool
	Only      string           // substring that the kill point must contain; "" matches all
	Plays     []string         // plays in which to kill; nil means all
	MaxKills  int              // maximum number of consecutive runs to kill
	OnEvent   func(Event)      // called for every event
	AfterKill func(*testing.T) // called between a kill and the next run
}

// Run runs pgrun until it exits or is killed. It returns the kill point, or "" if pgrun was not killed.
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

// KillAtChange runs pgrun and kills it at the n-th event that reports a change. The test fails if the run finishes
// first.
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
			_ = p.Cmd.Process.Kill() // the process state shows whether the kill came in time
		}
	}})
	r := p.Start(t).Wait(t)
	if r.State.Exited() || slices.ContainsFunc(r.Events, func(e Event) bool { return e.Event == "recap" }) {
		t.Fatalf("the run exited with %d after %d changes, before it could be killed at change %d\n%s\n%s",
			r.Code, changes, n, Tail(r.Stdout, 3000), Tail(r.Stderr, 2000))
	}
}

// killPoint names the kill point of an event: the start or end of an action, the middle of a long step, or the end of a
// step with a change. It returns "" for other events. The name omits the host, so an action that runs on all hosts
// counts once.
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

// EventWriter parses the lines of --output json and calls Do for each event.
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

// RunUntilDone repeats a command until a run finishes without being killed.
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

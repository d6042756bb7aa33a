package control

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// hostile is a Transport to a host that sends any lines: one after each frame
// of the controller. Then it sends nothing, or closes the stream.
type hostile struct {
	lines []string
	stay  bool
}

func (h hostile) Open(context.Context, inventory.Connection, string) (Stream, error) {
	requests, in := io.Pipe()
	out, replies := io.Pipe()
	done := make(chan struct{})
	go func() { _, _ = io.Copy(io.Discard, requests) }()
	go func() {
		defer close(done)
		for _, line := range h.lines {
			if _, err := fmt.Fprintln(replies, line); err != nil {
				return
			}
		}
		if !h.stay {
			_ = replies.Close()
		}
	}()
	return &pipes{in: in, out: out, done: done}, nil
}

const oneHost = "all: {hosts: {db1: {ansible_host: 10.0.0.1}}}"

func TestHostileHostNeitherHangsNorForges(t *testing.T) {
	const hello, ready = `{"hello":{"version":"x"}}`, `{"ready":{}}`
	cases := map[string]struct {
		lines []string
		kind  advice.Kind // of the failure; "" for none
	}{
		"says nothing":       {nil, advice.KindUnreachable},
		"garbage":            {[]string{"\x1b[2J{{{"}, advice.KindUnreachable},
		"an endless line":    {[]string{strings.Repeat("x", 2<<20)}, advice.KindUnreachable},
		"ready before hello": {[]string{ready}, advice.KindUnreachable},
		"ends after set-up":  {[]string{hello, ready}, advice.KindUnreachable},
		"wrong answer":       {[]string{hello, ready, `{"surveyed":{}}`}, advice.KindUnreachable},
		"made-up kind": {[]string{hello, ready,
			`{"event":{"event":"step","state":"failed","failure":{"kind":"interrupted","what":[{"words":"x"}]}}}`,
			`{"done":{}}`}, advice.KindFailed},
		"too many answers": {[]string{hello, ready, `{"done":{}}`, `{"done":{}}`, `{"done":{}}`}, ""},
		"speaks for another": {[]string{hello, ready,
			`{"event":{"event":"step","host":"db9","play":"p","state":"changed","step":"s"}}`, `{"done":{}}`}, ""},
		"a recap of its own": {[]string{hello, ready, `{"event":{"event":"recap","ok":false,"hosts":{"db9":{"failed":1}}}}`,
			`{"done":{}}`}, advice.KindUnreachable},
		"a state of its own": {[]string{hello, ready, `{"event":{"event":"step","state":"\u009b2J","step":"s"}}`,
			`{"done":{}}`}, advice.KindUnreachable},
		"a note with a state": {[]string{hello, ready, `{"event":{"event":"note","state":"changed"}}`, `{"done":{}}`},
			advice.KindUnreachable},
		"a kind of its own": {[]string{hello, ready, `{"done":{"failure":{"kind":"\u202efunny","what":[{"words":"x"}]}}}`},
			advice.KindUnreachable},
		"more than was asked": {slices.Repeat([]string{hello, ready, `{"done":{}}`}, 50), ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			summary, problems := l.run(oneHost, "- {name: mine, hosts: all, roles: [thing]}\n", func(o *Options) { o.Transport = hostile{lines: c.lines} })
			if problems != "" {
				t.Fatal(problems)
			}
			if c.kind == "" && !summary.OK() || c.kind != "" && (!summary.Kinds[c.kind] || len(summary.Kinds) != 1) {
				t.Errorf("kinds %v, want %q", summary.Kinds, c.kind)
			}
			if _, forged := summary.Hosts["db9"]; forged || len(summary.Hosts) != 1 {
				t.Errorf("hosts %v", summary.Hosts)
			}
			for _, e := range l.events {
				if e.Host == "db9" || e.Play == "p" || e.Event == runner.EventRecap {
					t.Errorf("forged: %+v", e)
				}
			}
		})
	}
}

// The number and the length of what a host sends are limited. A real play of
// many steps with long diffs stays within the limits.
func TestHostOutputIsBounded(t *testing.T) {
	const hello, ready, done = `{"hello":{}}`, `{"ready":{}}`, `{"done":{}}`
	flood := func(line string, n int) []string {
		return append(append([]string{hello, ready}, slices.Repeat([]string{line}, n)...), done)
	}
	diff := strings.Repeat("+a line of a file\\n", 64<<10/18)
	cases := map[string]struct {
		lines []string
		cut   string
	}{
		"honest": {flood(`{"event":{"event":"step","state":"changed","step":"s","diff":"`+diff+`"}}`, 300), ""},
		// Some may be read before the play begins, and each play is counted
		// separately.
		"pongs": {flood(`{"pong":true}`, 2*maxFrames+10), "frames"},
		"reports": {flood(`{"event":{"event":"report","why":"`+strings.Repeat("x", 900<<10)+`"}}`, maxReports+1),
			"report lines"},
		"warnings": {flood(`{"event":{"event":"warning","why":"`+strings.Repeat("x", 4<<10)+`"}}`, maxRemarks+1),
			"notes, warnings and facts"},
	}
	for name, c := range cases {
		runInSynctest(t, name, func(t *testing.T, l *lab) {
			summary, _ := l.run(oneHost, onePlay, func(o *Options) { o.Transport = hostile{lines: c.lines, stay: true} })
			if c.cut == "" != summary.OK() {
				t.Fatalf("%+v", summary)
			}
			if last := l.events[len(l.events)-1]; c.cut != "" && (last.Failure == nil || !strings.Contains(last.Failure.Error(),
				c.cut)) {
				t.Errorf("told %+v", last)
			}
			held := 0
			for _, e := range l.events {
				if e.Event == runner.EventReport {
					held += len(e.Why)
				}
			}
			if held > maxReports*(4<<10+20) {
				t.Errorf("%d bytes of reports are kept", held)
			}
		})
	}
}

// A host that always asks to repeat its action does not keep the run from ending.
func TestRepeatsAreBounded(t *testing.T) {
	l := newLab(t)
	turns := 0
	summary, _ := l.run(oneHost, "- {hosts: all, roles: [{role: thing, action: restart}]}\n", func(o *Options) {
		o.Transport = fakeTransport(func(h fakeWorker) {
			h.serveTurns(func(string) string {
				turns++
				return `{"done":{"again":true}}`
			})
		})
	})
	if turns != maxRepeats+1 || !summary.Kinds[advice.KindUnreachable] {
		t.Errorf("%d turns, kinds %v", turns, summary.Kinds)
	}
}

// requestFrame returns the frame of a worker's request to the controller.
func requestFrame(kind, body string) string {
	frame, _ := json.Marshal(wire.Reply{Ask: kind, Body: []byte(body)})
	return string(frame)
}

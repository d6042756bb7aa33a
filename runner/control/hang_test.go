package control

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// fakeWorker is a host whose replies the test writes. The test reads each frame as a line.
type fakeWorker struct {
	host  string
	out   io.Writer
	heard *bufio.Scanner
}

// writeLine writes a line. It returns false once the controller has stopped reading.
func (h fakeWorker) writeLine(line string) bool { return h.writePartial(line + "\n") }

func (h fakeWorker) writePartial(text string) bool {
	_, err := io.WriteString(h.out, text)
	return err == nil
}

// completeSetup replies like a real worker until it receives work.
func (h fakeWorker) completeSetup() {
	h.writeLine(`{"hello":{"version":"x"}}`)
	h.readUntil("setup")
	h.writeLine(`{"ready":{}}`)
	h.readUntil("apply")
}

// readUntil returns after a frame that contains the text, or at the end of the input.
func (h fakeWorker) readUntil(text string) {
	for h.heard.Scan() && !strings.Contains(h.heard.Text(), text) {
	}
}

// serveTurns acts as a host whose rolling step is always due. answer returns the reply to each turn.
func (h fakeWorker) serveTurns(answer func(turn string) string) {
	h.writeLine(`{"hello":{}}`)
	h.readUntil("setup")
	h.writeLine(`{"ready":{}}`)
	for h.heard.Scan() {
		switch text := h.heard.Text(); {
		case strings.Contains(text, `"survey"`):
			h.writeLine(`{"surveyed":{"why":"due"}}`)
		case strings.Contains(text, `"turn"`):
			h.writeLine(answer(text))
		}
	}
}

// fakeTransport is a Transport to fakeWorker hosts.
type fakeTransport func(h fakeWorker)

func (f fakeTransport) Open(_ context.Context, _ inventory.Connection, host string) (Stream, error) {
	requests, in := io.Pipe()
	out, replies := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(fakeWorker{host: host, out: replies, heard: bufio.NewScanner(requests)})
		_ = replies.Close()
		_, _ = io.Copy(io.Discard, requests)
	}()
	return &pipes{in: in, out: out, done: done}, nil
}

// inSynctest runs a test under synctest, whose clock advances when every goroutine waits. A test fails if it would wait
// forever, or leaks a goroutine.
func inSynctest(t *testing.T, do func(t *testing.T, l *lab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { do(t, newLab(t)) })
}

// runInSynctest is inSynctest as a subtest. A fake worker that ignores the final diagnosis then costs no real time.
func runInSynctest(t *testing.T, name string, do func(t *testing.T, l *lab)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { inSynctest(t, do) })
}

const onePlay = "- {name: mine, hosts: all, roles: [thing]}\n"

func TestAHostThatHangsIsUnreachable(t *testing.T) {
	const hello, ready = `{"hello":{"version":"x"}}`, `{"ready":{}}`
	cases := map[string]fakeTransport{
		"before hello": func(h fakeWorker) { h.readUntil("never") },
		"before ready": func(h fakeWorker) { h.writeLine(hello); h.readUntil("never") },
		"in its work": func(h fakeWorker) {
			h.writeLine(hello)
			h.readUntil("setup")
			h.writeLine(ready)
			h.readUntil(
				"never")
		},
		"reads nothing": func(h fakeWorker) { h.writeLine(hello); sendKeepalives(h) },
		"reads nothing after the set-up": func(h fakeWorker) {
			h.writeLine(hello)
			h.readUntil("setup")
			h.writeLine(ready)
			sendKeepalives(h)
		},
		"a frame that never ends": func(h fakeWorker) {
			h.writeLine(hello)
			h.readUntil("setup")
			h.writeLine(ready)
			for h.writePartial(`{`) {
				time.Sleep(10 * time.Second)
			}
		},
	}
	for name, host := range cases {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				began := time.Now()
				summary, problems := l.run(oneHost, onePlay, func(o *Options) { o.Transport = host })
				if problems != "" || time.Since(began) > 2*time.Minute {
					t.Errorf("%s after %s", problems, time.Since(began))
				}
				if !summary.Kinds[advice.KindUnreachable] || len(summary.Kinds) != 1 || !summary.Hosts["db1"].Unreachable {
					t.Errorf("%+v", summary)
				}
				if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Event == runner.EventHost && e.Failure != nil }) {
					t.Error("nobody told the operator")
				}
			})
		})
	}
}

// answerPings answers pings for a while, as a worker that runs a step with a time
// limit.
func answerPings(h fakeWorker, every time.Duration, left func(n int) (step int, left time.Duration)) {
	for n := 0; ; n++ {
		step, most := left(n)
		if !h.writeLine(fmt.Sprintf(`{"pong":true,"step":%d,"left":%d}`, step, most)) {
			return
		}
		time.Sleep(every)
	}
}

// The worker answers every ping while its work hangs.
func TestWorkerAnswersPingsWithoutProgress(t *testing.T) {
	cases := map[string]struct {
		left   func(n int) (int, time.Duration)
		within time.Duration
	}{
		"says nothing of its work": {func(int) (int, time.Duration) { return 0, 0 }, 2*time.Minute + 15*time.Second},
		"one step": {func(int) (int, time.Duration) { return 1, 5 * time.Minute }, 5*time.Minute + stepGrace +
			30*time.Second},
		"one step that counts down": {func(n int) (int, time.Duration) { return 1, 5*time.Minute - time.Duration(n)*15*time.Second },
			5*time.Minute + stepGrace + 30*time.Second},
		"claims years": {func(int) (int, time.Duration) { return 1, 1 << 62 }, maxStepTimeout + stepGrace +
			30*time.Second},
		"always a new one": {func(n int) (int, time.Duration) { return n + 1, time.Hour }, requestTimeout + time.Minute},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				began := time.Now()
				summary, _ := l.run(oneHost, onePlay, func(o *Options) {
					o.Transport = fakeTransport(func(h fakeWorker) {
						h.completeSetup()
						go h.readUntil("never")
						answerPings(h, 15*time.Second, c.left)
					})
				})
				if took := time.Since(began); took > c.within || c.within-took > time.Minute {
					t.Errorf("ended after %s, want about %s", took, c.within)
				}
				if !summary.Kinds[advice.KindUnreachable] || len(summary.Kinds) != 1 {
					t.Errorf("%+v", summary)
				}
				if last := l.events[len(l.events)-1]; last.Failure == nil || !strings.Contains(last.Failure.Error(),
					"makes no progress") {
					t.Errorf("told %+v", last)
				}
			})
		})
	}
}

// Three hours of steps are not a hang if each meets its own deadline, even if the output is blocked for longer.
func TestLongWorkIsNotAHang(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		summary, _ := l.run(oneHost, onePlay, func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				h.completeSetup()
				gone := make(chan struct{})
				go func() {
					defer close(gone)
					h.readUntil("never")
				}()
				for n := range 12 * 60 {
					h.writeLine(fmt.Sprintf(`{"pong":true,"step":%d,"left":300000000000}`, 1+n/20)) // 5 minutes each
					if n == 300 {
						l.slow = time.Hour
						h.writeLine(`{"event":{"event":"note","why":"half of it"},"step":16,"left":300000000000}`)
					}
					time.Sleep(15 * time.Second)
				}
				h.writeLine(`{"done":{}}`)
				<-gone
			})
		})
		if !summary.OK() {
			t.Errorf("%+v %+v", summary, l.events[len(l.events)-1].Failure)
		}
	})
}

// sendKeepalives keeps the connection alive.
func sendKeepalives(h fakeWorker) {
	for h.writeLine(`{"pong":true}`) {
		time.Sleep(10 * time.Second)
	}
}

// replyingWith returns a host that answers a request with these lines.
func replyingWith(lines ...string) fakeTransport {
	return func(h fakeWorker) {
		h.completeSetup()
		h.writeLine(strings.Join(lines, "\n"))
		h.readUntil("never")
	}
}

func TestAFailureIsAlwaysReported(t *testing.T) {
	for name, failure := range map[string]string{
		"not told in a step":      `{"kind":"failed","what":[{"words":"broken"}]}`,
		"stopped by nobody":       `{"kind":"interrupted","what":[{"words":"the controller is gone"}]}`,
		"a kind of another layer": `{"kind":"unreachable","what":[{"words":"broken"}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				summary, _ := l.run(oneHost, onePlay, func(o *Options) {
					o.Transport = replyingWith(`{"done":{"failure":` +
						failure + `}}`)
				})
				if !summary.Kinds[advice.KindFailed] || len(summary.Kinds) != 1 || summary.Hosts["db1"].Failed != 1 {
					t.Errorf("%+v", summary)
				}
				reported := slices.IndexFunc(l.events, func(e runner.Event) bool { return e.Failure != nil })
				if reported < 0 || l.events[reported].Failure.Kind != advice.KindFailed {
					t.Errorf("told %+v", l.events)
				}
			})
		})
	}
}

func TestASetUpThatFailsCounts(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		summary, _ := l.run(oneHost, onePlay, func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				h.writeLine(`{"hello":{"version":"x"}}`)
				h.readUntil("setup")
				h.writeLine(`{"ready":{"failure":{"kind":"interrupted","what":[{"words":"no"}]}}}`)
				h.readUntil("never")
			})
		})
		if !summary.Kinds[advice.KindFailed] || len(summary.Kinds) != 1 || summary.Hosts["db1"].Failed != 1 {
			t.Errorf("%+v", summary)
		}
	})
}

// The recap is the last event.
func TestNoEventsAfterTheRecap(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		lines := append([]string{`{"done":{}}`}, slices.Repeat([]string{`{"event":{"event":"note","why":"more"}}`}, 500)...)
		l.slow = time.Second
		l.run(oneHost, onePlay, func(o *Options) { o.Transport = replyingWith(lines...) })
		reported := len(l.events)
		time.Sleep(time.Hour)
		if len(l.events) != reported {
			t.Errorf("%d events before the end, %d after it", reported, len(l.events)-reported)
		}
	})
}

// No host is lost while the output is blocked.
func TestAnOperatorWhoStopsTheOutput(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.slow = 10 * time.Minute
		summary, _ := l.run(threeHosts, onePlay, nil)
		if !summary.OK() || len(l.log) != 3 {
			t.Errorf("%+v %q", summary, l.log)
		}
	})
}

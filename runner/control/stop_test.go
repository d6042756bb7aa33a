package control

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// hangingTransport is a Transport that blocks until the caller gives up.
type hangingTransport struct{}

func (hangingTransport) Open(ctx context.Context, _ inventory.Connection, _ string) (Stream, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// runAndStop runs onePlay on a host, stops it after a minute, and returns how long
// the run took to end after that.
func runAndStop(l *lab, transport Transport) (Summary, time.Duration) {
	l.stop = make(chan struct{})
	began := time.Now()
	time.AfterFunc(time.Minute, func() { close(l.stop) })
	summary, _ := l.run(oneHost, onePlay, func(o *Options) { o.Transport = transport })
	return summary, time.Since(began) - time.Minute
}

func TestStopWhileConnecting(t *testing.T) {
	cases := map[string]Transport{
		"dialling": hangingTransport{},
		"the lock is waited for": fakeTransport(func(h fakeWorker) {
			h.writeLine(`{"hello":{"version":"x"}}`)
			for h.heard.Scan() && h.writeLine(`{"pong":true}`) {
			}
		}),
	}
	for name, transport := range cases {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				l.wait = true
				summary, late := runAndStop(l, transport)
				if late > 10*time.Second || !summary.Kinds[advice.KindInterrupted] || len(summary.Kinds) != 1 {
					t.Errorf("%+v after %s", summary, late)
				}
				if slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Failure != nil }) {
					t.Errorf("a stop is no failure: %+v", l.events)
				}
			})
		})
	}
}

// The running step is finished, however long it takes.
func TestStopLetsTheStepInFlightEnd(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		summary, late := runAndStop(l, fakeTransport(func(h fakeWorker) {
			h.completeSetup()
			for h.heard.Scan() && !strings.Contains(h.heard.Text(), "stop") {
				h.writeLine(`{"pong":true,"step":1,"left":1800000000000}`)
			}
			go h.readUntil("never")
			for range 60 { // as with apt
				time.Sleep(10 * time.Second)
				h.writeLine(`{"pong":true,"step":1,"left":1800000000000}`)
			}
			h.writeLine(`{"event":{"event":"step","step":"apt","state":"changed"}}`)
			h.writeLine(`{"done":{"failure":{"kind":"interrupted","what":[{"words":"the run was stopped"}]}}}`)
		}))
		if late < 10*time.Minute || !summary.Kinds[advice.KindInterrupted] || len(summary.Kinds) != 1 ||
			summary.Hosts["db1"].Changed != 1 {
			t.Errorf("%+v after %s", summary, late)
		}
	})
}

// After a stop only the deadline of the running step counts, whatever the host
// begins next.
func TestAStopIsBounded(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		summary, late := runAndStop(l, fakeTransport(func(h fakeWorker) {
			h.completeSetup()
			go h.readUntil("never")
			answerPings(h, 15*time.Second, func(n int) (int, time.Duration) { return 1 + n/6, 10 * time.Minute })
		}))
		if most := 10*time.Minute + stepGrace + cleanupTimeout + 15*time.Second; late > most || late < 10*time.Minute {
			t.Errorf("ended %s after the stop, want at most %s", late, most)
		}
		if !summary.Kinds[advice.KindInterrupted] || !summary.Kinds[advice.KindUnreachable] {
			t.Errorf("%+v", summary)
		}
	})
}

// The end of the context ends the run soon, whatever the host does.
func TestCancelEndsTheRunQuickly(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		var cancel context.CancelFunc
		l.ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		began := time.Now()
		summary, _ := l.run(oneHost, onePlay, func(o *Options) {
			o.Transport = slowCloseTransport{func(h fakeWorker) {
				h.completeSetup()
				go h.readUntil("never")
				sendKeepalives(h)
			}}
		})
		if late := time.Since(began) - time.Minute; late < 0 || late > 2*cancelTimeout ||
			!summary.Kinds[advice.KindInterrupted] || len(summary.Hosts) != 1 {
			t.Errorf("%+v after %s", summary, late)
		}
		time.Sleep(10 * time.Hour) // until everything is closed
	})
}

func TestStoppedRollingStepBlamesNoHost(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.stop = make(chan struct{})
		summary, _ := l.run(oneHost, restartPlay, func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				h.writeLine(`{"hello":{}}`)
				h.readUntil("setup")
				h.writeLine(`{"ready":{}}`)
				h.readUntil("survey")
				h.writeLine(`{"surveyed":{"why":"stale"}}`)
				h.readUntil("turn")
				close(l.stop)
				h.readUntil("stop")
				h.writeLine(`{"done":{"failure":{"kind":"interrupted","what":[{"words":"the run was stopped"}]}}}`)
				h.readUntil("never")
			})
		})
		if !summary.Kinds[advice.KindInterrupted] || len(summary.Kinds) != 1 {
			t.Errorf("%+v", summary)
		}
		notes := 0
		for _, e := range l.events {
			if e.Event == runner.EventNote {
				notes++
			}
			if strings.Contains(e.Why, "Repair") {
				t.Errorf("told %q", e.Why)
			}
		}
		if notes != 1 {
			t.Errorf("%d notes of how far it came", notes)
		}
	})
}

// slowCloseTransport is a Transport to hosts whose connection takes an hour to close.
type slowCloseTransport struct{ fakeTransport }

func (s slowCloseTransport) Open(ctx context.Context, c inventory.Connection, host string) (Stream, error) {
	stream, err := s.fakeTransport.Open(ctx, c, host)
	return slowCloseStream{stream}, err
}

type slowCloseStream struct{ Stream }

func (s slowCloseStream) Close() error {
	time.Sleep(time.Hour)
	return s.Stream.Close()
}

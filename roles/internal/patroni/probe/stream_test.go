package probe

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// balancer simulates one whose server accepts no writes for an interval. At first it refuses clients immediately; later
// it holds each for a second before it retries.
type balancer struct{ down, gone, up time.Time }

func (b balancer) write() error {
	switch now := time.Now(); {
	case now.Before(b.down), !now.Before(b.up):
		time.Sleep(20 * time.Millisecond)
		return nil
	case now.Before(b.gone):
		time.Sleep(20 * time.Millisecond)
		return errors.New("the database system is shutting down")
	}
	time.Sleep(time.Second)
	if time.Now().Before(b.up) {
		return errors.New("server closed the connection")
	}
	return nil
}

// client writes every 12 ms, as an application, and returns its longest outage.
func (b balancer) client(ctx context.Context, phase time.Duration) (longest time.Duration) {
	time.Sleep(phase)
	for last := time.Now(); ctx.Err() == nil; {
		if b.write() != nil {
			time.Sleep(30*time.Millisecond + phase)
			continue
		}
		longest, last = max(longest, time.Since(last)), time.Now()
		time.Sleep(12 * time.Millisecond)
	}
	return longest
}

// Whenever a client writes, its outage is not longer than the measured one.
func TestNoClientSeesALongerOutageThanIsMeasured(t *testing.T) {
	for stopping := time.Duration(0); stopping < 500*time.Millisecond; stopping += 70 * time.Millisecond {
		for outage := time.Second; outage < 4*time.Second; outage += 130 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) { checkWorstClient(t, stopping, outage) })
		}
	}
}

func checkWorstClient(t *testing.T, stopping, outage time.Duration) {
	down := time.Now().Add(time.Second)
	b := balancer{down, down.Add(stopping), down.Add(outage)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := newStream(Endpoint{Name: "lb1"}, 1)
	go s.writeLoop(ctx, func() (float64, error) { return 0, b.write() })
	seen := make(chan time.Duration)
	const clients = 20
	for i := range clients {
		go func() { seen <- b.client(ctx, time.Duration(i)*2*time.Millisecond) }()
	}
	time.Sleep(time.Second + outage)
	if err := waitForWrites(ctx, []*stream{s}); err != nil {
		t.Error(err)
	}
	measured, late := s.maxOutage(), time.Since(b.up)
	time.Sleep(3 * time.Second)
	cancel()
	var worst time.Duration
	for range clients {
		worst = max(worst, <-seen)
	}
	if measured < worst-200*time.Millisecond || measured > worst+1200*time.Millisecond || late > 1500*time.Millisecond {
		t.Errorf("outage of %s, the first %s of it refused: measured %s after %s, and a client saw %s", outage, stopping, measured, late, worst)
	}
}

// While writes return immediately, none overlap, which costs only a few forks a second.
func TestWritesThatAreAnsweredDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		s, writes := newStream(Endpoint{Name: "lb1"}, 1), 0
		s.writeLoop(ctx, func() (float64, error) {
			writes++
			time.Sleep(30 * time.Millisecond)
			return 0, nil
		})
		if writes > 80 || s.maxOutage() > 200*time.Millisecond {
			t.Errorf("%d writes in 10 s, the longest outage %s", writes, s.maxOutage())
		}
	})
}

// Regression test: with four endpoints, each had eight writes in flight. That exceeded the role's connection limit, and
// the number of processes that a small host can start.
func TestWritesInFlightAreShared(t *testing.T) {
	for several, want := range map[int]int{1: 8, 2: 4, 4: 2, 20: 1} {
		s, n := newStream(Endpoint{Name: "lb1"}, several), 0
		for s.startAttempt(time.Now()) != nil {
			n++
		}
		if n != want || several <= 8 && several*(n+1) > Connections {
			t.Errorf("%d endpoints: %d each, want %d", several, n, want)
		}
	}
}

func TestAWriteOutlastsMembersThatDoNotRespond(t *testing.T) {
	one, three := Endpoint{Hosts: "10.0.0.1"}, Endpoint{Hosts: "10.0.0.1,10.0.0.2,10.0.0.3"}
	if left := three.totalTimeout() - 2*three.writeTimeout(); left < one.totalTimeout() {
		t.Errorf("the third member gets %s, and a single one %s", left, one.totalTimeout())
	}
}

// Without a balancer, each write also logs in to the replicas that precede the leader.
func TestASlowMemberIsNotFloodedWithLogins(t *testing.T) {
	s, logins := newStream(Endpoint{Name: membersEndpoint}, 1), 0
	for s.startAttempt(time.Now()) != nil {
		logins++
	}
	if logins != 1 {
		t.Errorf("%d logins at once, want 1", logins)
	}
}

func TestAnOutageThatHasNotEndedCounts(t *testing.T) {
	for _, outage := range []time.Duration{0, 136 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			down := time.Now().Add(time.Second)
			b := balancer{down, down, down.Add(time.Hour)}
			ctx, cancel := context.WithDeadline(t.Context(), down.Add(outage))
			defer cancel()
			s := newStream(Endpoint{Name: "lb1"}, 1)
			s.steady = []float64{1, 1.2}
			s.writeLoop(ctx, func() (float64, error) { return 0, b.write() })
			var w Watch
			w.recordOutage([]*stream{s}, down.Add(outage), false)
			if (w.Longest-outage).Abs() > time.Second/2 || w.IsOngoing != (outage > 0) {
				t.Errorf("an outage of %s is reported as %s, ongoing: %t", outage, w.Longest, w.IsOngoing)
			}
		})
	}
}

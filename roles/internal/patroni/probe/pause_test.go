package probe

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// pausedPooler is a host whose persistent connection sees a pause of 1.5 s, unless it is lost.
type pausedPooler struct {
	modules.Host
	isLost bool
	logins atomic.Int64
}

func (p *pausedPooler) Exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if !strings.Contains(string(c.Stdin), repeatSuffix) {
		p.logins.Add(1)
		return p.Host.Exec(ctx, c)
	}
	if !p.isLost {
		<-ctx.Done()
	}
	return &modules.Result{Stdout: []byte("100\n101.5\n")}, errors.New("ended")
}

func TestNoLoginsDuringAnExpectedPause(t *testing.T) {
	for _, c := range []struct {
		isLost  bool
		failure error
	}{{}, {isLost: true}, {failure: errors.New("refused")}} {
		synctest.Test(t, func(t *testing.T) {
			w, host := watchBehindBalancers(func(string, time.Duration) bool { return false })
			w.ExpectsPause, w.Endpoints = true, []Endpoint{{Name: "lb1", Hosts: "lb1", Ports: "6432", Pooled: true}}
			h := &pausedPooler{Host: host, isLost: c.isLost}
			var during int64
			err := w.measureOutage(t.Context(), h, func() error {
				h.logins.Store(0)
				time.Sleep(2 * time.Second)
				during = h.logins.Swap(0)
				return c.failure
			})
			if !errors.Is(err, c.failure) {
				t.Fatal(err)
			}
			if (during > 0) != c.isLost || c.failure == nil && h.logins.Load() == 0 {
				t.Errorf("%+v: %d logins during the change, and %d after it", c, during, h.logins.Load())
			}
			if w.IsOngoing || !c.isLost && w.Longest != 1500*time.Millisecond {
				t.Errorf("%+v: the outage is %s, ongoing: %t", c, w.Longest, w.IsOngoing)
			}
		})
	}
}

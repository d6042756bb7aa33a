package reach

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// lossyLink loses the first attempts to connect.
type lossyLink struct {
	modules.Reader
	lost     int64
	attempts atomic.Int64
}

func (l *lossyLink) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if l.attempts.Add(1) > l.lost {
		return &modules.Response{}, nil
	}
	if err := modules.Pause(ctx, r.Deadline); err != nil {
		return nil, err
	}
	return nil, &neterr.NoAnswerError{}
}

func TestOneLostProbeDoesNotDecide(t *testing.T) {
	for lost, takes := range map[int64]time.Duration{0: 0, 3: 3 * retryInterval, 100: timeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := connectTo(t.Context(), &lossyLink{lost: lost}, runner.Peer{}, runner.Port{})
			if neterr.HostGone(err) != (takes == timeout) || time.Since(began) != takes {
				t.Errorf("with %d lost: %v after %s", lost, err, time.Since(began))
			}
		})
	}
}

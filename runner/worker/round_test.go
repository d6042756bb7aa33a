package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/rounds"
)

func TestOnlyQuietRequestsShareConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var round sharedRound
		closed := make(chan struct{}, 10)
		opened := 0
		request := func(quiet bool, want int) {
			t.Helper()
			ctx, done := round.begin(t.Context(), quiet)
			defer done()
			rounds.Keep(ctx, "psql", func() (bool, func()) {
				opened++
				return true, func() { closed <- struct{}{} }
			})
			if opened != want || len(closed) != want-1 {
				t.Errorf("opened %d connections and closed %d, want %d opened", opened, len(closed), want)
			}
		}
		request(true, 1)
		request(true, 1)
		time.Sleep(2 * maxRoundIdle) // on the fake clock: the idle round expires
		request(true, 2)
		request(false, 3)
		request(false, 4)
	})
}

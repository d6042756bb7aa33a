package prefetch

import "testing"

func TestWindowFitsTheRecoveryAndTheDisk(t *testing.T) {
	for _, x := range []struct{ replayed, segmentMB, freeMB, want uint64 }{
		{2, 16, 1e6, 16}, {1e6, 16, 1e6, 64}, {1e6, 256, 1e6, 4}, {1e6, 16, 640, 10}, {1e6, 16, 60, 0},
	} {
		if got := chooseWindow(x.replayed, x.segmentMB<<20, x.freeMB<<20); got != x.want {
			t.Errorf("%+v: %d", x, got)
		}
	}
}

package parallelism

import "testing"

func TestProcessesFollowTheCores(t *testing.T) {
	for _, c := range []struct{ cpus, idle, serving int }{{0, 1, 1}, {1, 1, 1}, {2, 2, 1}, {7, 7, 3}, {96, 64, 48}} {
		if idle, serving := ForIdleHost(c.cpus), ForServingHost(c.cpus); idle != c.idle || serving != c.serving {
			t.Errorf("%+v: got %d and %d", c, idle, serving)
		}
	}
}

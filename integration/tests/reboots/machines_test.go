//go:build integration

package reboots

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// machines is a lab whose hosts can reboot: a container only exits, so it is started again from outside.
type machines struct {
	*harness.Cluster
	failNext atomic.Bool // the next host that shuts down stays off until repaired is closed
	repaired chan struct{}

	mu        sync.Mutex
	shutdowns []string
}

func startMachines(t *testing.T, name string, hosts ...string) *machines {
	return startMachinesOf(t, lab.Config{Name: name, Ready: true, Hosts: hosts})
}

func startMachinesOf(t *testing.T, config lab.Config) *machines {
	c := harness.StartLab(t, config)
	m := &machines{Cluster: c, repaired: make(chan struct{})}
	var watchers sync.WaitGroup
	t.Cleanup(watchers.Wait)
	for _, h := range c.Hosts {
		watchers.Go(func() {
			if err := m.keepPoweredOn(t, h); t.Context().Err() == nil {
				t.Errorf("%s: %v", h.Name, err)
			}
		})
	}
	return m
}

func (m *machines) keepPoweredOn(t *testing.T, h *lab.Host) error {
	for {
		if _, err := docker.Command(t.Context(), "wait", h.Container()); err != nil {
			return err
		}
		m.mu.Lock()
		m.shutdowns = append(m.shutdowns, h.Name)
		m.mu.Unlock()
		if m.failNext.Swap(false) {
			select {
			case <-m.repaired:
			case <-t.Context().Done():
			}
		}
		if err := h.PowerOn(t.Context()); err != nil {
			return err
		}
	}
}

func (m *machines) listShutdowns() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.shutdowns)
}

func (m *machines) wantShutdowns(t *testing.T, hosts ...string) {
	t.Helper()
	if got := m.listShutdowns(); !slices.Equal(got, hosts) {
		t.Fatalf("rebooted %v, want %v", got, hosts)
	}
}

// runUntil kills pgrun at the first event of a step; "" is none.
func (m *machines) runUntil(t *testing.T, step string, args ...string) harness.Result {
	t.Helper()
	p := harness.Prepare(t.Context(), t, append(args, "-i", m.Inventory(), "--output", "json")...)
	p.Cmd.Stdout = io.MultiWriter(p.Cmd.Stdout, &harness.EventWriter{Do: func(e harness.Event) {
		if slices.Contains([]string{"plan", "report", "warning"}, e.Event) || e.Event == "step" && e.MS > 3000 {
			t.Logf("%s %s %s: %s (%d ms)", e.Host, e.Event, e.Step, e.Why, e.MS)
		}
		if step != "" && e.Step == step {
			_ = p.Cmd.Process.Kill() // its state is checked below
		}
	}})
	r := p.Start(t).Wait(t)
	t.Logf("pgrun %v: exit code %d after %.0f s", args, r.Code, r.Took.Seconds())
	if step != "" && r.State.Exited() {
		t.Fatalf("the run ended before the step %q:\n%s", step, harness.Tail(r.Stdout+r.Stderr, 5000))
	}
	return r
}

func (m *machines) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return m.runUntil(t, "", args...)
}

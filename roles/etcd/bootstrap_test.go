package etcd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// killableHost is a host whose worker is killed just before or after one of its operations.
type killableHost struct {
	modules.Host
	lock  sync.Mutex
	left  int // operations
	after bool
	die   context.CancelCauseFunc
}

var errKilled = errors.New("the worker was killed")

func (m *killableHost) act(do func() error) error {
	m.lock.Lock()
	m.left--
	left := m.left
	m.lock.Unlock()
	switch {
	case left == 0:
		if m.after {
			_ = do()
		}
		m.die(errKilled)
		return errKilled
	case left < 0:
		return errKilled
	}
	return do()
}

func (m *killableHost) WriteFile(ctx context.Context, c modules.Content) error {
	return m.act(func() error { return m.Host.WriteFile(ctx, c) })
}

func (m *killableHost) Remove(ctx context.Context, path string) error {
	return m.act(func() error { return m.Host.Remove(ctx, path) })
}

func (m *killableHost) Job(ctx context.Context, unit, verb string) error {
	return m.act(func() error { return m.Host.Job(ctx, unit, verb) })
}

func (m *killableHost) Get(ctx context.Context, r modules.Request) (response *modules.Response, err error) {
	err = m.act(func() (err error) { response, err = m.Host.Get(ctx, r); return err })
	return response, err
}

// hostsOf returns an inventory with a number of hosts.
func hostsOf(count int, timeout time.Duration) roletest.Cluster {
	c := newInventory("")
	c.Hosts, c.Patience = nil, timeout
	for i := range count {
		c.Hosts = append(c.Hosts, roletest.Host{Name: fmt.Sprintf("db%d", i+1), Address: fmt.Sprintf("10.0.0.%d", i+1), Groups: []string{Name}})
	}
	return c
}

// The bootstrap is interrupted at any moment on any host, and some hosts lose power. In whatever order they come back,
// there is one cluster in the end, and there was never a second one.
func TestBootstrapInterruptedAnywhere(t *testing.T) {
	for _, count := range []int{1, 3, 5} {
		for seed := range uint64(40) {
			t.Run(fmt.Sprintf("%d hosts, seed %d", count, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					chance := rand.New(rand.NewPCG(uint64(count), seed))
					w := newWorld(t, count)
					for range 1 + chance.IntN(3) {
						w.runInterrupted(t, chance)
						for _, h := range w.sortedHosts() {
							if chance.IntN(3) == 0 {
								w.reboot(h)
							}
						}
					}
					w.runToCompletion(t, chance)
				})
			})
		}
	}
}

func (w *world) sortedHosts() []*worldHost {
	var list []*worldHost
	for _, h := range w.hosts {
		list = append(list, h)
	}
	slices.SortFunc(list, func(a, b *worldHost) int { return int(a.name[2]) - int(b.name[2]) })
	return list
}

// runInterrupted runs some of the hosts, and kills each at some operation. Hosts that run on their own have a longer
// timeout than those run by a controller.
func (w *world) runInterrupted(t *testing.T, chance *rand.Rand) {
	var group sync.WaitGroup
	for _, h := range w.sortedHosts() {
		if chance.IntN(4) == 0 {
			continue
		}
		timeout := []time.Duration{2 * time.Minute, 20 * time.Minute}[chance.IntN(2)]
		m := &killableHost{Host: h.Host, left: 1 + chance.IntN(80), after: chance.IntN(2) == 0}
		delay := time.Duration(chance.IntN(30000)) * time.Millisecond
		group.Go(func() {
			time.Sleep(delay)
			ctx, die := context.WithCancelCause(t.Context())
			defer die(nil)
			m.die = die
			c := hostsOf(len(w.hosts), timeout)
			target, _ := c.Target(t, h.name, Name, m, false)
			_ = c.Role(t, h.name, Name).Apply(ctx, target)
		})
	}
	group.Wait()
}

// runToCompletion runs all hosts to the end.
func (w *world) runToCompletion(t *testing.T, chance *rand.Rand) {
	c := hostsOf(len(w.hosts), 2*time.Minute)
	var group sync.WaitGroup
	for _, h := range w.sortedHosts() {
		delay := time.Duration(chance.IntN(60000)) * time.Millisecond
		group.Go(func() {
			time.Sleep(delay)
			if steps, err := c.Apply(t, h.name, Name, h, false); err != nil {
				t.Errorf("%s: %v\n%s", h.name, err, steps)
			}
		})
	}
	group.Wait()
	for _, h := range w.sortedHosts() {
		if !h.up || !w.hasQuorum(h.cluster) || h.Content("/run/pgrun/etcd-orders.start") != "" {
			t.Errorf("%s: up %v, cluster %x", h.name, h.up, h.cluster)
		}
	}
}

// Hosts of a running cluster lose their data; some also lose their membership record, and some do not come back. As
// long as one host has data, none bootstraps a new cluster: each runs, waits for the action replace, or is refused.
func TestLostDataNeverBootstrapsACluster(t *testing.T) {
	for _, count := range []int{3, 5} {
		for seed := range uint64(40) {
			t.Run(fmt.Sprintf("%d hosts, seed %d", count, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					chance := rand.New(rand.NewPCG(uint64(count), seed))
					w := newWorld(t, count)
					w.runToCompletion(t, chance)
					hosts := w.sortedHosts()
					chance.Shuffle(count, func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
					for _, h := range hosts[1+chance.IntN(count-1):] {
						w.wipeData(h, chance.IntN(2) == 0)
					}
					for _, h := range hosts[:chance.IntN(2)] {
						w.stop(h)
					}
					w.refusedOrHealthy(t)
				})
			})
		}
	}
}

func (w *world) wipeData(h *worldHost, record bool) {
	w.stop(h)
	w.lock.Lock()
	defer w.lock.Unlock()
	h.cluster = 0
	h.Delete(walPath)
	if record {
		h.Delete("/var/lib/pgrun/etcd-orders.json")
	}
}

func (w *world) stop(h *worldHost) {
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "inactive", UnitFileState: "enabled"})
	w.lock.Lock()
	defer w.lock.Unlock()
	w.stopEtcd(h)
}

// refusedOrHealthy runs the hosts without data and those whose etcd runs.
func (w *world) refusedOrHealthy(t *testing.T) {
	c := hostsOf(len(w.hosts), 10*time.Second)
	var group sync.WaitGroup
	for _, h := range w.sortedHosts() {
		if h.cluster != 0 && !h.up {
			continue // the host is down
		}
		group.Go(func() {
			steps, err := c.Apply(t, h.name, Name, h, false)
			if err != nil && h.cluster == 0 && !runner.IsRefused(err) {
				t.Errorf("%s: %v\n%s", h.name, err, steps)
			}
			if err == nil && h.cluster == 0 && !strings.Contains(steps.String(), "the action replace adds it to the cluster") {
				t.Errorf("%s:\n%s", h.name, steps)
			}
		})
	}
	group.Wait()
}

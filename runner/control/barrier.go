package control

import (
	"slices"
	"sync"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
)

// barrier is where the hosts of a batch wait for each other between tasks. Hosts take different ways through a
// play. So it waits until each of them waits somewhere or is done, and then lets those go on that are furthest back.
type barrier struct {
	mu      sync.Mutex
	hosts   []string // that still run tasks, in the order of the batch
	waiting map[string]waiter
	told    map[string]bool // hosts whose failure the others know of
	lost    string          // a host that has left without that
}

type waiter struct {
	*tasks.Meeting
	release chan tasks.Met
}

func newBarrier(hosts []string) *barrier {
	return &barrier{hosts: slices.Clone(hosts), waiting: map[string]waiter{}, told: map[string]bool{}}
}

// arrive returns where the host's answer will come; nil for a host that cannot be here.
func (b *barrier) arrive(host string, m *tasks.Meeting) <-chan tasks.Met {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, twice := b.waiting[host]; twice || !slices.Contains(b.hosts, host) {
		return nil
	}
	w := waiter{m, make(chan tasks.Met, 1)}
	b.waiting[host], b.told[host] = w, b.told[host] || m.Failed
	b.release()
	return w.release
}

// leave is called when a host has ended its tasks, in whatever way.
func (b *barrier) leave(host string, failed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w, waits := b.waiting[host]; waits {
		close(w.release)
		delete(b.waiting, host)
	}
	if failed && !b.told[host] {
		b.lost = host
	}
	b.hosts = slices.DeleteFunc(b.hosts, func(other string) bool { return other == host })
	b.release()
}

func (b *barrier) release() {
	if len(b.hosts) == 0 || len(b.waiting) < len(b.hosts) {
		return
	}
	first := slices.MinFunc(b.hosts, func(x, y string) int {
		return slices.Compare(b.waiting[x].Position, b.waiting[y].Position)
	})
	least := b.waiting[first].Position
	here := slices.DeleteFunc(slices.Clone(b.hosts), func(host string) bool {
		return !slices.Equal(b.waiting[host].Position, least)
	})
	var met tasks.Met
	if b.waiting[first].Fatal {
		met.Failed, b.lost = b.lost, ""
	}
	for _, host := range slices.Backward(here) {
		w := b.waiting[host]
		if w.Failed {
			met.Failed = host
		}
		if w.Result.Node != nil {
			met.Result = w.Result
		}
	}
	for _, host := range here {
		met.First = host == first
		b.waiting[host].release <- met
		delete(b.waiting, host)
	}
}

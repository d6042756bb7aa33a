package control

import (
	"slices"
	"sync"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
)

// barrier synchronizes the hosts of a batch between tasks. Hosts can take different paths through a play, so the
// barrier waits until every host is waiting or done, then releases the hosts that are furthest behind.
type barrier struct {
	mu       sync.Mutex
	hosts    []string // still running tasks, in batch order
	waiting  map[string]waiter
	reported map[string]bool // hosts whose failure was reported to the others
	lost     string          // a failed host that the other hosts have not been notified about
}

type waiter struct {
	*tasks.Meeting
	release chan tasks.Met
}

func newBarrier(hosts []string) *barrier {
	return &barrier{hosts: slices.Clone(hosts), waiting: map[string]waiter{}, reported: map[string]bool{}}
}

// arrive registers a host at the barrier and returns the channel to wait on. It returns nil if the host is already
// waiting or is not in the batch.
func (b *barrier) arrive(host string, m *tasks.Meeting) <-chan tasks.Met {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, twice := b.waiting[host]; twice || !slices.Contains(b.hosts, host) {
		return nil
	}
	w := waiter{m, make(chan tasks.Met, 1)}
	b.waiting[host], b.reported[host] = w, b.reported[host] || m.Failed
	b.releaseIfReady()
	return w.release
}

// leave is called when a host has finished its tasks, successfully or not.
func (b *barrier) leave(host string, failed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w, waits := b.waiting[host]; waits {
		close(w.release)
		delete(b.waiting, host)
	}
	if failed && !b.reported[host] {
		b.lost = host
	}
	b.hosts = slices.DeleteFunc(b.hosts, func(other string) bool { return other == host })
	b.releaseIfReady()
}

func (b *barrier) releaseIfReady() {
	if len(b.hosts) == 0 || len(b.waiting) < len(b.hosts) {
		return
	}
	first := slices.MinFunc(b.hosts, func(x, y string) int {
		return slices.Compare(b.waiting[x].Position, b.waiting[y].Position)
	})
	earliest := b.waiting[first].Position
	here := slices.DeleteFunc(slices.Clone(b.hosts), func(host string) bool {
		return !slices.Equal(b.waiting[host].Position, earliest)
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

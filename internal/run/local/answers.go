//go:build linux

package local

import (
	"fmt"
	"sync"

	"github.com/pgrun/pgrun/modules"
)

// queryCache holds the results of Fixed commands. Several roles run the same queries, and some programs are slow to
// start.
type queryCache struct {
	mu         sync.Mutex
	known      map[string]*modules.Result
	generation int // incremented whenever the host may have changed
}

func commandKey(c modules.Command) string {
	return fmt.Sprintf("%q %q %q %q %q", c.Argv, c.Env, c.Stdin, c.User, c.Dir)
}

// get returns the cached result, or nil. It also returns the cache's generation counter, which put() needs.
func (a *queryCache) get(c modules.Command) (known *modules.Result, generation int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.Fixed {
		known = a.known[commandKey(c)]
	}
	return known, a.generation
}

// put caches a result, unless the host may have changed since get() returned that generation.
func (a *queryCache) put(c modules.Command, r *modules.Result, generation int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !c.Fixed || generation != a.generation {
		return
	}
	if a.known == nil {
		a.known = map[string]*modules.Result{}
	}
	a.known[commandKey(c)] = r
}

func (a *queryCache) invalidate() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = nil
	a.generation++
}

// Package rounds lets the steps of a host share results and connections while they only read.
package rounds

import (
	"context"
	"sync"
	"time"
)

// round is a part of a play during which a host only reads, so its steps share cached results and connections. The
// first change or wait ends the round, so later steps see the current state of the machine.
type round struct {
	mu       sync.Mutex
	over     bool
	values   sync.Map
	cleanups []func()
}

type roundKey struct{}

// cacheTTL is how long a cached result stays valid. It is short because other hosts may make changes at any time.
const cacheTTL = time.Second

// Start starts a round: a read-only phase in which Recall and Keep cache values. The caller ends it with End.
func Start(ctx context.Context) context.Context {
	return context.WithValue(ctx, roundKey{}, &round{})
}

// Continue is like Start, but shares the round of an earlier context if that round has not ended.
func Continue(ctx, earlier context.Context) context.Context {
	r, _ := earlier.Value(roundKey{}).(*round)
	if r == nil {
		return Start(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over {
		return Start(ctx)
	}
	return context.WithValue(ctx, roundKey{}, r)
}

// End discards the cache that [Start] added to ctx, if any, and closes the cached connections.
func End(ctx context.Context) {
	r, _ := ctx.Value(roundKey{}).(*round)
	if r == nil {
		return
	}
	r.mu.Lock()
	ends := r.cleanups
	r.over, r.cleanups = true, nil
	r.mu.Unlock()
	for _, end := range ends {
		end()
	}
}

// Keep returns the value stored under key in the context's cache (see [Start]), calling open to create it on first
// use. open also returns a cleanup function, which [End] calls. If ctx has no cache, kept is false. The key should
// have a type private to the caller.
func Keep[K comparable, T any](ctx context.Context, key K, open func() (value T, end func())) (value T, kept bool) {
	r, _ := ctx.Value(roundKey{}).(*round)
	if r == nil {
		return value, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over {
		return value, false
	}
	stored, _ := r.values.Load(key)
	if value, kept = stored.(T); !kept {
		var end func()
		value, end = open()
		r.values.Store(key, value)
		r.cleanups = append(r.cleanups, end)
	}
	return value, true
}

// cachedResult is the last successful result of a query.
type cachedResult[T any] struct {
	mu    sync.Mutex
	value T
	at    time.Time
}

// Recall calls ask and stores a successful result under key in the context's cache (see [Start]) for one second.
// Callers must not modify the result.
//
// Recall is for Reader implementations only. In other code, one key could mix up results from the real machine with the
// predictions of check mode.
func Recall[K comparable, T any](ctx context.Context, key K, ask func() (T, error)) (T, error) {
	last, kept := Keep(ctx, key, func() (*cachedResult[T], func()) { return &cachedResult[T]{}, func() {} })
	if !kept || ctx.Err() != nil {
		return ask()
	}
	last.mu.Lock()
	value, at := last.value, last.at
	last.mu.Unlock()
	if time.Since(at) < cacheTTL {
		return value, nil
	}
	at = time.Now()
	value, err := ask()
	if err == nil {
		last.mu.Lock()
		last.value, last.at = value, at
		last.mu.Unlock()
	}
	return value, err
}

package modules

import (
	"context"
	"sync"
	"time"
)

// round is a stretch of a play in which a host only reads. Its steps share answers and connections. The first
// change or wait ends it, so whatever follows one sees the machine as it is then.
type round struct {
	mu     sync.Mutex
	over   bool
	values sync.Map
	ends   []func()
}

type roundKey struct{}

// fresh is how long an answer of a round counts: other hosts may change things meanwhile.
const fresh = time.Second

// WithRound begins a round of reads, in which Recall and Keep remember. The caller ends it with EndRound.
func WithRound(ctx context.Context) context.Context {
	return context.WithValue(ctx, roundKey{}, &round{})
}

// EndRound forgets the answers of the context's round, if it has one, and closes its connections.
func EndRound(ctx context.Context) {
	r, _ := ctx.Value(roundKey{}).(*round)
	if r == nil {
		return
	}
	r.mu.Lock()
	ends := r.ends
	r.over, r.ends = true, nil
	r.mu.Unlock()
	for _, end := range ends {
		end()
	}
}

// Keep returns the round's value for a key. The first call makes it with open, and end is called when the round is
// over. Outside a round there is none. The key is of a type of the caller's own.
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
		r.ends = append(r.ends, end)
	}
	return value, true
}

// recalled is the last good answer to a question.
type recalled[T any] struct {
	mu    sync.Mutex
	value T
	at    time.Time
}

// Recall returns what ask has returned for the key within the last second of the round, and otherwise asks.
// An error is not remembered. Callers share the answer, and must not change it. It is for implementations of
// Reader: above one, it would mix the answers of a Preview with those of the machine.
func Recall[K comparable, T any](ctx context.Context, key K, ask func() (T, error)) (T, error) {
	last, kept := Keep(ctx, key, func() (*recalled[T], func()) { return &recalled[T]{}, func() {} })
	if !kept || ctx.Err() != nil {
		return ask()
	}
	last.mu.Lock()
	value, at := last.value, last.at
	last.mu.Unlock()
	if time.Since(at) < fresh {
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

package patroni

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"sync"
)

// runInParallel runs all functions concurrently and waits for them. It returns the first error in argument order,
// regardless of timing. A panic is re-raised in the caller's goroutine, where the engine reports it.
func runInParallel(calls ...func() error) error {
	errs, panics := make([]error, len(calls)), make([]string, len(calls))
	var all sync.WaitGroup
	for i, call := range calls {
		all.Go(func() {
			defer func() {
				if cause := recover(); cause != nil {
					panics[i] = fmt.Sprintf("%v\n%s", cause, debug.Stack())
				}
			}()
			errs[i] = call()
		})
	}
	all.Wait()
	if cause := cmp.Or(panics...); cause != "" {
		panic(cause)
	}
	return cmp.Or(errs...)
}

// Package parallel asks independent questions at the same time.
package parallel

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"sync"
)

// Do runs all functions at once and waits for them. It returns the first error in their order, whichever came first.
// A panic goes on in the caller's goroutine, where the engine reports it.
func Do(asks ...func() error) error {
	errs, panics := make([]error, len(asks)), make([]string, len(asks))
	var all sync.WaitGroup
	for i, ask := range asks {
		all.Go(func() {
			defer func() {
				if cause := recover(); cause != nil {
					panics[i] = fmt.Sprintf("%v\n%s", cause, debug.Stack())
				}
			}()
			errs[i] = ask()
		})
	}
	all.Wait()
	if cause := cmp.Or(panics...); cause != "" {
		panic(cause)
	}
	return cmp.Or(errs...)
}

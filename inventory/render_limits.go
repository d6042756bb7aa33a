package inventory

import "fmt"

// Limits on what templates may add to a section, because nested variables can grow exponentially.
const (
	maxRendered      = 100_000 // values
	maxRenderedBytes = 64 << 20
)

var (
	errTooMany  = fmt.Errorf("the templates produce more than %d values", maxRendered)
	errTooLarge = fmt.Errorf("the templates produce more than %d MiB", maxRenderedBytes>>20)
)

func (r *renderer) checkLimits() error {
	switch {
	case r.count > maxRendered:
		return errTooMany
	case r.bytes > maxRenderedBytes:
		return errTooLarge
	}
	return nil
}

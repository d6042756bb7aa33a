//go:build integration || bench

package harness

import (
	"context"
	"errors"
	"testing"
	"time"
)

var errLocked = errors.New("another run holds a host's lock")

// RunAfterUnlock runs as soon as the workers that lost their controller have ended their step and freed the lock.
// Packages may take minutes when several clusters install them on one machine. Other runs that ask in the meantime
// would only slow them down.
func (c *Cluster) RunAfterUnlock(t *testing.T, args ...string) (r Result) {
	t.Helper()
	c.AwaitUnlocked(t)
	Eventually(t, 3*time.Minute, func(context.Context) error {
		if r = c.Site(t, args...); r.Code == ExitLocked {
			return errLocked
		}
		return nil
	})
	return r
}

// AwaitUnlocked waits for workers that lost their controller.
func (c *Cluster) AwaitUnlocked(t *testing.T) {
	t.Helper()
	for _, h := range c.Hosts {
		Exec(t, h, "sh", "-c", "test ! -e /run/pgrun/lock || flock --timeout 600 /run/pgrun/lock true")
	}
}

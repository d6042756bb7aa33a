//go:build integration || bench

package harness

import (
	"context"
	"errors"
	"testing"
	"time"
)

var errLocked = errors.New("another run holds a host's lock")

// RunAfterUnlock runs site.yml once the workers of a killed controller have finished their step and released the lock.
// Installing packages can take minutes when several clusters share a machine, and retrying runs in the meantime would
// only slow it down.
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

// AwaitUnlocked waits until the workers of a killed controller have released their locks.
func (c *Cluster) AwaitUnlocked(t *testing.T) {
	t.Helper()
	for _, h := range c.Hosts {
		Exec(t, h, "sh", "-c", "test ! -e /run/pgrun/lock || flock --timeout 600 /run/pgrun/lock true")
	}
}

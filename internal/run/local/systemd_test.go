//go:build linux

package local

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// pgrun does not hang on a systemd that accepts no connections.
func TestUnresponsiveSystemdTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		_, err := dialWithTimeout(ctx, dbusTimeout, func(ctx context.Context) (*dbus.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "connecting timed out after 25s") || time.Since(began) > dbusTimeout {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

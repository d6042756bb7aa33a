//go:build !linux

package ssh

import (
	"syscall"
	"time"
)

// setUserTimeout does nothing on this platform: the keepalive closes the connection.
func setUserTimeout(time.Duration) func(network, address string, c syscall.RawConn) error { return nil }

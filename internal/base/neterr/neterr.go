// Package neterr tells a host that does not respond from a service that is down.
package neterr

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// NoAnswerError is the error of a request that timed out.
type NoAnswerError struct{ Within time.Duration }

func (e *NoAnswerError) Error() string { return fmt.Sprintf("no response within %s", e.Within) }

// HostGone reports whether a request failed because the host is unreachable. A refused connection does not count: the
// host is up, and its service may come back.
func HostGone(err error) bool {
	var late *NoAnswerError
	return errors.As(err, &late) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

package ssh

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/runner"
)

// unreachableError returns the error for a failed login or a lost connection. hint is what the operator can do; it may
// be empty.
func unreachableError(hint, format string, args ...any) *runner.FailureError {
	return &runner.FailureError{Kind: runner.KindUnreachable, Hint: hint, Err: fmt.Errorf(format, args...)}
}

// failedError returns the error for a host on which the login succeeded but no worker could run.
func failedError(hint, format string, args ...any) *runner.FailureError {
	return &runner.FailureError{Kind: runner.KindFailed, Hint: hint, Err: fmt.Errorf(format, args...)}
}

// connectError marks the errors that ansible_ssh_retries retries: the host did not respond, as opposed to refusing the
// login.
type connectError struct{ error }

func (e *connectError) Unwrap() error { return e.error }

// Unconnected tells the controller that no sshd has seen the attempt.
func (*connectError) Unconnected() {}

func noConnection(hint, format string, args ...any) *runner.FailureError {
	return &runner.FailureError{Kind: runner.KindUnreachable, Hint: hint, Err: &connectError{fmt.Errorf(format, args...)}}
}

// toPrintable makes text that came from a host safe for a terminal.
func toPrintable(text string) string {
	text = strings.ToValidUTF8(text, "?")
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\n':
			return r
		case r == '\r':
			return -1
		case !unicode.IsPrint(r):
			return ' '
		}
		return r
	}, text))
}

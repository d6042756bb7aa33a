package ssh

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/advice"
)

// unreachableError returns the error for a failed login or a lost connection. hint is what the operator can do; it may
// be empty.
func unreachableError(hint, format string, args ...any) *advice.Problem {
	return advice.KindUnreachable.Wrap(fmt.Errorf(format, args...)).Hint(advice.Say(hint))
}

// failedError returns the error for a host on which the login succeeded but no worker could run.
func failedError(hint, format string, args ...any) *advice.Problem {
	return advice.KindFailed.Wrap(fmt.Errorf(format, args...)).Hint(advice.Say(hint))
}

// connectError marks the errors that ansible_ssh_retries retries: the host did not respond, as opposed to refusing the
// login.
type connectError struct{ error }

func (e *connectError) Unwrap() error { return e.error }

// Unconnected tells the controller that no sshd has seen the attempt.
func (*connectError) Unconnected() {}

func noConnection(hint, format string, args ...any) *advice.Problem {
	return advice.KindUnreachable.Wrap(&connectError{fmt.Errorf(format, args...)}).Hint(advice.Say(hint))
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

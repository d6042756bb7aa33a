package objects

import (
	"errors"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/scram"
)

// ErrPasswordCharacters is the error for a password that is not [Encodable].
var ErrPasswordCharacters = errors.New("the password has characters other than printable ASCII, which clients may " +
	"encode differently")

// Encodable reports whether a password is printable ASCII.
func Encodable(password string) bool {
	return !strings.ContainsFunc(password, func(c rune) bool { return c < ' ' || c > '~' })
}

func newVerifier(password string) (string, error) {
	if password == "" || !Encodable(password) {
		return "", ErrPasswordCharacters
	}
	return scram.NewVerifier(password)
}

// Verifies reports whether a stored verifier matches the password.
func Verifies(stored, password string) bool {
	return password != "" && Encodable(password) && scram.Verifies(stored, password)
}

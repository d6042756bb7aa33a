// Package dcsvalue reads the values of Patroni's dynamic configuration and tags as Patroni does.
package dcsvalue

import (
	"slices"
	"strconv"
	"strings"
)

// Scalar is a value that Patroni accepts with or without quotes. It is in lower case.
type Scalar string

// UnmarshalJSON accepts any value.
func (s *Scalar) UnmarshalJSON(text []byte) error {
	*s = Scalar(strings.ToLower(strings.Trim(string(text), `"`)))
	return nil
}

// IsOn reports whether the value means true.
func (s Scalar) IsOn() bool { return slices.Contains([]Scalar{"true", "on", "yes", "1"}, s) }

// ParseInt returns the value as a number, or fallback if it is none.
func (s Scalar) ParseInt(fallback int64) int64 {
	n, err := strconv.ParseInt(string(s), 10, 64)
	if err != nil {
		return fallback
	}
	return n
}

package runner

import (
	"errors"

	"github.com/pgrun/pgrun/advice"
)

// Refusing returns the error of a safety check that has failed (exit code 6). modules.Until does not retry after it.
//
//	return runner.Refusing("%s has another system identifier", host).
//		Because("it would not follow the leader").
//		Next("run `pgrun reinit.yml -e host=%s`", host)
func Refusing(format string, args ...any) *advice.Problem {
	return advice.KindRefused.Wrap(advice.Errorf(format, args...))
}

// IsRefused reports whether err is a refusal.
func IsRefused(err error) bool { return errors.Is(err, advice.KindRefused) }

// Package values makes the [runner.Values] of the built-in roles. Their names are part of the JSON output: see
// docs/json.md.
package values

import (
	"time"

	"github.com/pgrun/pgrun/runner"
)

// The maps of [runner.Values].
type (
	// Figures are numbers by name.
	Figures = map[string]int64
	// Fields are strings by name.
	Fields = map[string]string
	// Lists are lists of strings by name.
	Lists = map[string][]string
)

// Figure returns one number.
func Figure[N ~int | ~int64](name string, n N) runner.Values {
	return runner.Values{Figures: Figures{name: int64(n)}}
}

// Field returns one string.
func Field(name, value string) runner.Values { return runner.Values{Fields: Fields{name: value}} }

// List returns one list.
func List(name string, list []string) runner.Values { return runner.Values{Lists: Lists{name: list}} }

// Versions returns the versions before and after an upgrade.
func Versions(from, to string) runner.Values {
	return runner.Values{Fields: Fields{"from_version": from, "to_version": to}}
}

// Flag returns a figure that is 1 or 0.
func Flag(isSet bool) int64 {
	if isSet {
		return 1
	}
	return 0
}

// FormatTime returns a time as a field. It returns "", which is left out, for a time that is not set.
func FormatTime(t time.Time) string {
	if t.Unix() <= 0 {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

package release

import "strconv"

// CurrentFormat is the format version of this release, as CHANGELOG.md lists it.
const CurrentFormat = 8

// Format is the type of the field "format" in a record that is stored as JSON. It is always encoded as CurrentFormat,
// so no writer can forget it. It has no value, so a record that was read equals one that was built.
type Format struct{}

// MarshalJSON returns CurrentFormat.
func (Format) MarshalJSON() ([]byte, error) { return strconv.AppendInt(nil, CurrentFormat, 10), nil }

// UnmarshalJSON accepts every format: so far, each has only added fields.
func (*Format) UnmarshalJSON([]byte) error { return nil }

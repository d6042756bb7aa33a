package release

import "encoding/json"

// Format is the type of the field "format" in a record that is stored as JSON. After decoding it has the format that
// was read: 0 for a record of format 7 or earlier. It is always encoded as CurrentFormat, so no writer can forget it.
type Format int

// CurrentFormat is the format version of this release, as docs/upgrading.md lists it.
const CurrentFormat Format = 8

// MarshalJSON returns CurrentFormat.
func (Format) MarshalJSON() ([]byte, error) { return json.Marshal(int(CurrentFormat)) }

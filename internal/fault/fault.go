// Package fault lists the codes of findings. A code is a finding's identity, its key in JSON, and the anchor of its
// section in docs/troubleshooting.md. Scripts depend on the codes, so none is renamed.
package fault

import "github.com/pgrun/pgrun/advice"

// Code names one kind of fault, in lower case with dashes.
type Code = advice.Code

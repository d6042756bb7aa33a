// Package fault lists the codes of findings. A code is a finding's identity, its key in JSON, and the anchor of its
// section in docs/troubleshooting.md. Scripts depend on the codes, so none is renamed.
//
// That page is generated from the comments of the codes, which are therefore written for users, in Markdown. A
// finding's Object is a service's unit or title, or the member if other members report its fault too.
package fault

import "github.com/pgrun/pgrun/advice"

// Code names one kind of fault, in lower case with dashes.
type Code = advice.Code

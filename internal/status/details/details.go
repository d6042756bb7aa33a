// Package details carries what the status page shows beyond the tables of `pgrun status`. Other runs do not collect
// it, since listing a WAL archive takes time.
package details

import (
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// Action is the read-only action with which a role reports its details.
const Action = "status-details"

// Kind says what a detail describes, and so which of its fields are set.
type Kind string

// The kinds. From Repository on, Name is that of the repository.
const (
	Disk        Kind = "disk"         // Name is the mount point; Size, Free
	Synchronous Kind = "synchronous"  // Text is synchronous_standby_names, or "" if commits wait for nobody
	Repository  Kind = "repository"   // Text is why it could not be read, or ""
	Backup      Kind = "backup"       // Text is the type; Until, Size
	Restorable  Kind = "restorable"   // From, Until
	Gap         Kind = "gap"          // Text is the first missing segment; From, Until
	RestoreTest Kind = "restore test" // Text is Passed or Failed; Until
)

// The outcomes of a restore test.
const (
	Passed = "passed"
	Failed = "failed"
)

// Detail is one item.
type Detail struct {
	Kind        Kind
	Name, Text  string
	From, Until int64 // seconds since 1970
	Size, Free  int64 // bytes
}

// Report returns what the action's Show function returns for these details.
func Report(list ...Detail) (status runner.Status) {
	record.Add(&status, list...)
	return status
}

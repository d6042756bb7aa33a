// Package restoring forwards to package restorestate, so that programs which import it still compile.
//
// Deprecated: run restore.yml. These names were never among the public packages of docs/library.md.
package restoring

import "github.com/pgrun/pgrun/roles/internal/procedure/restore/restorestate"

type (
	// End is where a member's WAL has ended.
	End = restorestate.End
	// Past is an earlier restore.
	Past = restorestate.Past
	// Plan is the state of a restore.
	Plan = restorestate.Plan
)

// The functions and values that earlier releases exported.
//
//nolint:gochecknoglobals // Go has no alias for a function
var (
	Done       = restorestate.DeletePlan
	ForgetPast = restorestate.DeletePast
	Look       = restorestate.Look
	Procedure  = restorestate.Procedure
	Read       = restorestate.Read
	ReadEnds   = restorestate.ReadEnds
	ReadPast   = restorestate.ReadPast
	Refuse     = restorestate.Refuse
)

// Package restoring forwards to package restorestate, so that programs which import it still compile.
//
// Deprecated: run restore.yml. These names were never among the public packages of docs/library.md.
package restoring

import "github.com/pgrun/pgrun/roles/internal/procedure/restore/restorestate"

// The types that earlier releases exported.
type (
	End  = restorestate.End
	Past = restorestate.Past
	Plan = restorestate.Plan
)

// The functions and values that earlier releases exported.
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

// Package restore forwards to roles/internal/procedure/restore, so that programs which import it still compile.
//
// Deprecated: run restore.yml. These names were never among the public packages of docs/library.md.
package restore

import "github.com/pgrun/pgrun/roles/internal/procedure/restore"

// The types that earlier releases exported.
type (
	Copy = restore.Copy
)

// The functions and values that earlier releases exported.
var (
	AddProgress    = restore.AddProgress
	ArchiveStopped = restore.ArchiveStopped
	CheckRestored  = restore.CheckRestored
	CloneActions   = restore.CloneActions
	Complete       = restore.Complete
	CopyOf         = restore.CopyOf
	CopyVariables  = restore.CopyVariables
	Copyable       = restore.Copyable
	DescribeCopy   = restore.DescribeCopy
	EndRecovery    = restore.EndRecovery
	FindLeftovers  = restore.FindLeftovers
	Finish         = restore.Finish
	Follow         = restore.Follow
	Forget         = restore.Forget
	GetWAL         = restore.GetWAL
	Halt           = restore.Halt
	HaltDue        = restore.HaltDue
	HaltRank       = restore.HaltRank
	LeadAgain      = restore.LeadAgain
	Leader         = restore.Leader
	Leftovers      = restore.Leftovers
	Prepare        = restore.Prepare
	Rejoin         = restore.Rejoin
	Replace        = restore.Replace
	Restorable     = restore.Restorable
	Targets        = restore.Targets
	Undo           = restore.Undo
	UndoVariables  = restore.UndoVariables
	Unreached      = restore.Unreached
	Variables      = restore.Variables
)

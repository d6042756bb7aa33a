// Package restore forwards to roles/internal/procedure/restore, so that programs which import it still compile.
//
// Deprecated: run restore.yml. These names were never among the public packages of docs/library.md.
package restore

import "github.com/pgrun/pgrun/roles/internal/procedure/restore"

// Copy describes a restore beside the cluster.
type Copy = restore.Copy

// The functions and values that earlier releases exported.
//
//nolint:gochecknoglobals // Go has no alias for a function
var (
	AddProgress    = restore.AddProgress
	ArchiveStopped = restore.ArchiveStopped
	CheckRestored  = restore.CheckRestored
	CloneActions   = restore.CloneActions
	Complete       = restore.CloseProcedure
	CopyOf         = restore.CopyOf
	CopyVariables  = restore.CopyVariables
	Copyable       = restore.CheckCopyable
	DescribeCopy   = restore.DescribeCopy
	EndRecovery    = restore.EndRecovery
	FindLeftovers  = restore.FindLeftovers
	Finish         = restore.MarkFollowed
	Follow         = restore.Follow
	Forget         = restore.CloseUndo
	GetWAL         = restore.GetWAL
	Halt           = restore.StopMember
	HaltDue        = restore.ExplainStop
	HaltRank       = restore.RankStop
	LeadAgain      = restore.StartFirstMember
	Leader         = restore.FindLeader
	Leftovers      = restore.Leftovers
	Prepare        = restore.Prepare
	Rejoin         = restore.Rejoin
	Replace        = restore.Replace
	Restorable     = restore.CheckRestorable
	Targets        = restore.Targets
	Undo           = restore.Undo
	UndoVariables  = restore.UndoVariables
	Unreached      = restore.IsTargetUnreached
	Variables      = restore.Variables
)

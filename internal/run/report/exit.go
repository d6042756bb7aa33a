package report

import (
	"cmp"

	"github.com/pgrun/pgrun/advice"
)

// The exit codes of a run, as documented in docs/playbooks.md and `pgrun --help`.
const (
	ExitOK          = 0
	ExitInternal    = 1
	ExitFailed      = 2
	ExitUnreachable = 3
	ExitInvalid     = 4 // inventory, playbook or flags
	ExitLocked      = 5
	ExitRefused     = 6
	ExitWouldChange = 7
	ExitInterrupted = 130
)

// ExitCode returns the exit code for the most severe kind of failure in kinds. In descending severity, the codes are
// 130, 1, 2, 6, 5, 3. An unknown kind is treated as a host failure. If nothing failed, the code is ExitWouldChange or
// ExitOK.
func ExitCode(kinds map[advice.Kind]bool, wouldChange bool) int {
	codes := map[advice.Kind]int{
		advice.KindInterrupted: ExitInterrupted, advice.KindInternal: ExitInternal, advice.KindRefused: ExitRefused,
		advice.KindLocked: ExitLocked, advice.KindUnreachable: ExitUnreachable,
	}
	met := map[int]bool{ExitWouldChange: wouldChange}
	for kind := range kinds {
		met[cmp.Or(codes[kind], ExitFailed)] = true
	}
	for _, code := range []int{
		ExitInterrupted, ExitInternal, ExitFailed, ExitRefused, ExitLocked, ExitUnreachable, ExitWouldChange,
	} {
		if met[code] {
			return code
		}
	}
	return ExitOK
}

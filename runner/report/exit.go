package report

import "github.com/pgrun/pgrun/runner"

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

// ExitCode returns the code of the gravest kind of failure, in the order 130,
// 1, 2, 6, 5, 3. An unknown kind counts as a failed host. Without a failure the
// code is ExitWouldChange or ExitOK.
func ExitCode(kinds map[string]bool, wouldChange bool) int {
	code, gravest := ExitOK, 0
	if wouldChange {
		code = ExitWouldChange
	}
	for kind := range kinds {
		if c, gravity := exitOf(kind); gravity > gravest {
			code, gravest = c, gravity
		}
	}
	return code
}

func exitOf(kind string) (code, gravity int) {
	switch kind {
	case runner.KindInterrupted:
		return ExitInterrupted, 6
	case runner.KindInternal:
		return ExitInternal, 5
	case runner.KindRefused:
		return ExitRefused, 3
	case runner.KindLocked:
		return ExitLocked, 2
	case runner.KindUnreachable:
		return ExitUnreachable, 1
	}
	return ExitFailed, 4
}

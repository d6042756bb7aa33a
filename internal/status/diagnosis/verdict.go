package diagnosis

import "github.com/pgrun/pgrun/runner"

// The states of a verdict.
const (
	VerdictYes     runner.VerdictState = "yes"
	VerdictPartly  runner.VerdictState = "partly" // for some clients, or up to a moment in the past
	VerdictNo      runner.VerdictState = "no"
	VerdictUnknown runner.VerdictState = "unknown"
)

package details

// The names of the facts of `pgrun status` whose values the page also shows in its summary and drawing. They are part
// of the JSON output.
const (
	FactRole       = "role"
	FactState      = "state"
	FactLag        = "lag"
	FactDelay      = "delay"
	FactPostgres   = "PostgreSQL"
	FactFollows    = "follows"
	FactBehind     = "behind source"
	FactRestartDue = "restart due"
	FactClients    = "clients"
	FactLastBackup = "last backup"
	FactValidUntil = "valid until"
	FactSystem     = "system"
	FactGlibc      = "glibc"
	FactICU        = "ICU"
)

// IsShownIfMixed reports whether the text output leaves a fact out while all hosts of a cluster have the same value.
func IsShownIfMixed(fact string) bool {
	return fact == FactSystem || fact == FactGlibc || fact == FactICU
}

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
)

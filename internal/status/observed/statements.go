package observed

// StatementsAction is the read-only action that reports Statement. Only `status -v` runs it.
const StatementsAction = "status-statements"

// Statement is one of a server's slowest. It has either Running or Total. `status --output json` prints these keys, so
// they are public.
type Statement struct {
	Database string            `json:"database"`
	User     string            `json:"user"`
	Query    string            `json:"query"`
	Running  *RunningStatement `json:"running,omitempty"`
	Total    *StatementTotal   `json:"total,omitempty"`
}

// RunningStatement is from pg_stat_activity.
type RunningStatement struct {
	PID         int     `json:"pid"`
	Seconds     float64 `json:"seconds"`
	Application string  `json:"application,omitempty"`
	WaitEvent   string  `json:"wait_event,omitempty"`
}

// StatementTotal is from pg_stat_statements.
type StatementTotal struct {
	QueryID string  `json:"queryid"` // many JSON parsers would round 64 bits
	Seconds float64 `json:"seconds"`
	Percent float64 `json:"percent"` // of the time of all statements of applications
	Calls   int64   `json:"calls"`
	Rows    int64   `json:"rows"`
}

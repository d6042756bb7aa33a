package runner

// State is the outcome of a step.
type State string

// The states of a step.
const (
	Changed   State = "changed"
	Unchanged State = "unchanged"
	Skipped   State = "skipped"
	Failed    State = "failed"
)

// The kinds of events.
const (
	EventStep    = "step"    // a step ended
	EventStart   = "start"   // a step runs and takes long enough to show; again when it does or waits for something else (why)
	EventPlay    = "play"    // a play began (controller)
	EventDone    = "done"    // a host has done its part of the play (controller)
	EventNote    = "note"    // something worth a line: which built-in file is used, a leftover removed
	EventWarning = "warning" // about the inventory, or something that a run does not change
	EventReport  = "report"  // a line of the report at the end; ms is the longest time between two writes
	EventPlan    = "plan"    // what would interrupt a service, in the order of the run; ms is how long clients could not write
	EventDue     = "due"     // a restart that is due and was postponed
	EventStatus  = "status"  // a fact (step is its name, why its value), or with the state failed a fault
	EventCluster = "cluster" // the status of a cluster begins; ok says whether all is well (controller)
	EventHost    = "host"    // a host connected, became unreachable or left the run
	EventRecap   = "recap"   // the last event

	// These end an attempt of an instance to configure itself, in its log: ok, or why not.
	EventBoot     = "boot"
	EventConverge = "converge"
)

// Event is one thing that happened. It is sent by workers and written by
// --output json. The controller sets host and play itself, whatever a worker
// sends.
type Event struct {
	Event   string   `json:"event"`
	Host    string   `json:"host,omitempty"`
	Play    string   `json:"play,omitempty"`
	Role    string   `json:"role,omitempty"`
	Action  string   `json:"action,omitempty"`
	Step    string   `json:"step,omitempty"`
	State   State    `json:"state,omitempty"`
	Why     string   `json:"why,omitempty"`
	Diff    string   `json:"diff,omitempty"`
	Failure *Failure `json:"failure,omitempty"`
	Output  string   `json:"output,omitempty"` // what a task has to show: a message of debug, an answer for exec
	MS      int64    `json:"ms,omitempty"`
	Cause   bool     `json:"cause,omitempty"` // other faults may follow from this one
	// Cluster names the watched cluster when a monitor host reports a fault in it.
	// `pgrun status --output json` sets it on every event.
	Cluster string `json:"cluster,omitempty"`
	// Figures are what a report has measured, for programs: {"outage_ms": 21300, "lost": 0}.
	Figures map[string]int64 `json:"figures,omitempty"`

	// Only a play has these: its number, the number of plays in the run, the
	// number of its hosts, and whether they act one at a time.
	Number   int  `json:"number,omitempty"`
	Of       int  `json:"of,omitempty"`
	On       int  `json:"on,omitempty"`
	OneByOne bool `json:"one_by_one,omitempty"`

	// Only a recap has these. An event of a cluster has OK too.
	OK    *bool             `json:"ok,omitempty"`
	Check *bool             `json:"check,omitempty"`
	Hosts map[string]Counts `json:"hosts,omitempty"`
}

// The kinds of failures, by the exit code that they lead to.
const (
	KindFailed      = "failed"      // 2
	KindUnreachable = "unreachable" // 3
	KindLocked      = "locked"      // 5
	KindRefused     = "refused"     // 6
	KindInterrupted = "interrupted" // 130
	KindInternal    = "internal"    // 1
)

// Failure is why a step or a host failed, with what the operator needs.
type Failure struct {
	Kind   string   `json:"kind"`
	Error  string   `json:"error"`
	Argv   []string `json:"argv,omitempty"` // masked
	Code   int      `json:"code,omitempty"`
	Output string   `json:"output,omitempty"` // the last 20 lines
	Hint   string   `json:"hint,omitempty"`   // what to do

	// Only a refusal has these: Error and Hint once more, in parts.
	What string   `json:"what,omitempty"`
	Why  string   `json:"why,omitempty"`
	Next []string `json:"next,omitempty"` // steps in order; an alternative begins with "or"
}

// Counts is a host's line of the recap.
type Counts struct {
	Changed     int  `json:"changed"`
	Unchanged   int  `json:"unchanged"`
	Skipped     int  `json:"skipped"`
	Failed      int  `json:"failed"`
	Unreachable bool `json:"unreachable"`
}

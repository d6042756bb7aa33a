package runner

import (
	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
)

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
	EventStart   = "start"   // a slow step is running; repeated when its status (why) changes
	EventPlay    = "play"    // a play began (controller)
	EventDone    = "done"    // a host has done its part of the play (controller)
	EventNote    = "note"    // information, such as which built-in file is used or that a leftover was removed
	EventWarning = "warning" // a warning about the inventory, or about something that the run leaves unchanged
	EventReport  = "report"  // a line of the final report; ms is the longest gap between two writes
	EventPlan    = "plan"    // a planned service interruption, in run order; ms is the expected write downtime
	EventDue     = "due"     // a restart that is due and was postponed
	EventStatus  = "status"  // a fact (step is its name, why its value), or a fault if the state is failed
	EventRecord  = "record"  // carries a Record; it is never printed
	EventCluster = "cluster" // starts a cluster's status; ok is true if it is healthy (controller)
	EventHost    = "host"    // a host connected, became unreachable or left the run
	EventChange  = "change"  // a key of the inventory has changed since the last revision, or has a cost (controller)
	EventRecap   = "recap"   // the last event
)

// Event is one thing that happened in a run. Workers send events, and --output json prints them. The controller always
// sets host and play itself, ignoring the worker's values.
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
	Output  string   `json:"output,omitempty"` // a task's output: a debug message, or the result of exec
	MS      int64    `json:"ms,omitempty"`
	Cause   bool     `json:"cause,omitempty"` // this fault may be the cause of others
	// Label says what a step does.
	Label modules.Label `json:"label,omitzero"`
	// Change is set in a change event.
	Change KeyChange `json:"change,omitzero"`
	// Endless is set in a plan event if clients cannot write until an operator acts.
	Endless bool `json:"endless,omitempty"`
	// Effect is set for a fault that follows from the last fault before it that is no effect.
	Effect bool `json:"effect,omitempty"`
	// Impact is set in a cluster event.
	Impact Impact `json:"impact,omitzero"`
	Record Record `json:"record,omitzero"`
	// Finding has the parts of Why, and classifies a fault on its way to the diagnosis. It is not printed.
	Finding Finding `json:"finding,omitzero"`
	// Cluster names the watched cluster when a monitor host reports a fault in it.
	// `pgrun status --output json` sets it on every event.
	Cluster string `json:"cluster,omitempty"`
	// Figures, Fields and Lists are the [Values] of a fact or a report. Figures also has a gauge's numbers.
	Figures map[string]int64    `json:"figures,omitempty"`
	Fields  map[string]string   `json:"fields,omitempty"`
	Lists   map[string][]string `json:"lists,omitempty"`

	// Only a play event has these fields: the play's number, the number of plays in the run, the number of hosts in the
	// play, and whether the hosts act one at a time.
	Number   int  `json:"number,omitempty"`
	Of       int  `json:"of,omitempty"`
	On       int  `json:"on,omitempty"`
	OneByOne bool `json:"one_by_one,omitempty"`
	// Title is the heading of a play, which says what is being done.
	Title string `json:"title,omitempty"`

	// Only a recap has these fields, except that a cluster event also has OK.
	OK       *bool             `json:"ok,omitempty"`
	Check    *bool             `json:"check,omitempty"`
	Hosts    map[string]Counts `json:"hosts,omitempty"`
	ExitCode *int              `json:"exit_code,omitempty"`
}

// Problem returns Why in parts.
func (e Event) Problem() advice.Problem {
	if len(e.Finding.What) == 0 {
		return advice.Problem{What: advice.Say(e.Why)}
	}
	return e.Finding.Problem
}

// With returns the event with a problem as its Why.
func (e Event) With(p advice.Problem) Event {
	e.Why, e.Finding.Problem = p.String(), p
	return e
}

// Saying returns the event with a text as its Why.
func (e Event) Saying(text advice.Text) Event {
	if !text.HasCommand() {
		e.Why = text.String()
		return e
	}
	return e.With(advice.Problem{What: text})
}

// Failure describes why a step or a host failed, and what the operator can do. Its problem always has a kind.
type Failure struct {
	advice.Problem
	Argv   []string `json:"argv,omitempty"` // masked
	Code   int      `json:"code,omitempty"`
	Output string   `json:"output,omitempty"` // the last 20 lines
}

// Counts is a host's line of the recap.
type Counts struct {
	Changed     int  `json:"changed"`
	Unchanged   int  `json:"unchanged"`
	Skipped     int  `json:"skipped"`
	Failed      int  `json:"failed"`
	Unreachable bool `json:"unreachable"`
}

package wire

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// Request is a frame from the controller. Exactly one field is set, except that Body, Journal, Parked and Partner may
// accompany it.
type Request struct {
	Setup  *Setup        `json:"setup,omitempty"`
	Peers  []runner.Peer `json:"peers,omitempty"` // in one or more frames before Setup
	Apply  *Apply        `json:"apply,omitempty"`
	Survey *Action       `json:"survey,omitempty"`
	Turn   *Action       `json:"turn,omitempty"`
	Show   []Action      `json:"show,omitempty"` // read-only actions; one Done answers them all
	Stop   bool          `json:"stop,omitempty"` // begin no new step
	Ping   bool          `json:"ping,omitempty"`
	Tasks  bool          `json:"tasks,omitempty"` // run the tasks in Body; answered by Done

	// Probe surveys several actions at once, and reports no failure. It is answered by Done.
	Probe []Action `json:"probe,omitempty"`

	Admit   *Intent `json:"admit,omitempty"`   // checks whether the run may start; answered by Done
	Journal bool    `json:"journal,omitempty"` // with Show: also report a procedure in progress
	// Inspect, with Show, is a read-only setup that is used in place of the run's. The host then reports only faults.
	Inspect *Setup `json:"inspect,omitempty"`
	// Removed, with Show, names the hosts that have left the cluster but are still in the inventory.
	Removed []string `json:"removed,omitempty"`
	// Stays has the hosts of Removed, or of Inspect.LeftOut, that have left only some of their groups.
	Stays []Membership `json:"stays,omitempty"`

	// Quiet may accompany any work. It is set while no host has changed anything, so reads need not be repeated.
	Quiet bool `json:"quiet,omitempty"`

	// Failed is sent with every work request. It names the hosts of the cluster that have failed or are unreachable.
	Failed []string `json:"failed,omitempty"`

	// ReadRevisions is answered by Done, with the host's revision.Record as the body. WriteRevisions has one as its Body.
	ReadRevisions  bool `json:"read_revisions,omitempty"`
	WriteRevisions bool `json:"write_revisions,omitempty"`
	// ReadInstances has roster.Keys as its Body, and is answered by Done, with the host's roster.Copies as the body.
	// WriteInstances has such copies as its Body.
	ReadInstances  bool `json:"read_instances,omitempty"`
	WriteInstances bool `json:"write_instances,omitempty"`
	// Finished says that the run has come to its end, and was not interrupted. It has no answer.
	Finished bool `json:"finished,omitempty"`

	Relay  *Relay `json:"relay,omitempty"` // answered by Done, with the file as the body
	Parked Parked `json:"parked,omitzero"` // sent with every work request

	Side    *SideQuery  `json:"side,omitempty"`   // queries whether the cluster accepts writes; answered by Done
	Partner runner.Side `json:"partner,omitzero"` // sent with every work request: the partner cluster's state
	Left    []string    `json:"left,omitempty"`   // hosts that have left the run; like Stop, it may arrive during work

	Answer *Answer `json:"answer,omitempty"` // the answer to Reply.Ask
	Body   []byte  `json:"body,omitempty"`
	More   []byte  `json:"more,omitempty"` // a leading chunk of the next Body, alone in its frame

}

// Setup is what a host needs to know for the whole run.
type Setup struct {
	Host     string            `json:"host"`
	Cluster  string            `json:"cluster"`
	Owner    string            `json:"owner"` // describes this run to other runs that find the host locked
	User     string            `json:"user"`  // who runs it, and where
	Playbook string            `json:"playbook"`
	Sections map[string]string `json:"sections"`
	// roles that the plays apply to the host, excluding those used only for an action
	Applies  []string          `json:"applies"`
	Check    bool              `json:"check,omitempty"`
	Shows    bool              `json:"shows,omitempty"` // the run is read-only and takes no lock
	Wait     bool              `json:"wait,omitempty"`  // wait for the lock instead of failing
	Patience time.Duration     `json:"patience"`
	Given    map[string]string `json:"given,omitempty"`    // variables for actions
	LeftOut  []string          `json:"left_out,omitempty"` // hosts of the cluster that --limit excludes

	// SecretSettings names the settings whose values diffs and reasons hide.
	SecretSettings []string `json:"secret_settings,omitempty"`

	// OutageLimit is --max-outage.
	OutageLimit runner.OutageLimit `json:"outage_limit,omitzero"`
	// Standstill is set by tests: see gauge.Shorten.
	Standstill time.Duration `json:"standstill,omitempty"`

	// See runner.Observer.
	WithoutOwner bool `json:"without_owner,omitempty"`
	Completes    bool `json:"completes,omitempty"`
	NoRestart    bool `json:"no_restart,omitempty"`
	Unattended   bool `json:"unattended,omitempty"`

	// WantsState asks for the host's revision.Record, without the log, as the body of Ready.
	WantsState bool `json:"wants_state,omitempty"`

	// TasksOnly is set for a host without roles in this run. Its last-run metrics are not updated.
	TasksOnly bool `json:"tasks_only,omitempty"`
	// Unlocked is set for a worker that does not take the host lock, either because another worker of this run holds the
	// lock or because this worker runs on the controller.
	Unlocked bool `json:"unlocked,omitempty"`
	// LoginEnv is the controller's environment, for a worker that sudo has started on the same machine. Tasks without
	// become get it, as they would inside the controller.
	LoginEnv []string `json:"login_env,omitempty"`

	Tagged bool         `json:"tagged,omitempty"` // the run has --tags or --skip-tags
	Watch  runner.Watch `json:"watch,omitzero"`

	// Bundle is set for a host that installs from a bundle of packages, or makes one.
	Bundle *bundle.Setup `json:"bundle,omitempty"`

	Timer TimerRule `json:"timer,omitempty"`
}

// Apply asks the worker to apply roles in order.
type Apply struct {
	Roles []string `json:"roles"`
}

// Intent is what a run may change in a cluster.
type Intent struct {
	Actions []Action `json:"actions"` // an action without a name stands for applying its role
	Hosts   []string `json:"hosts"`
}

// SideQuery asks for a runner.Side.
type SideQuery struct {
	Settings bool `json:"settings,omitempty"`
}

// Parked lists the hosts that a procedure keeps out of service, and the group whose roles skip them.
type Parked struct {
	Hosts []string `json:"hosts,omitempty"`
	Group string   `json:"group,omitempty"`
}

// Relay names a file that a host has offered.
type Relay struct {
	Host   string `json:"host"`
	Number int    `json:"number"`
}

// Action names an action of a role.
type Action struct {
	Role string `json:"role"`
	Name string `json:"name"`
	Rank int    `json:"rank,omitempty"` // in Request.Turn: the rank that the survey returned
	// IsQuery asks for the action's Show, although it may have a Do.
	IsQuery bool `json:"query,omitempty"`
	// Next is set when another host has just run its rolling step. The cluster may need a moment to settle.
	Next bool `json:"next,omitempty"`
	// After is set when a host of the cluster ran a rolling step earlier in the run. Steps for other services count too,
	// because an etcd restart affects Patroni members, for example.
	After bool `json:"after,omitempty"`
	// Ends is set for an action that undoes an earlier one, such as resuming paused clients. The worker runs it even after
	// the run was stopped.
	Ends bool `json:"ends,omitempty"`
	// HoldsRisks is set if the controller reports a refusal that an override can accept, together with those of the
	// other hosts.
	HoldsRisks bool `json:"holds_risks,omitempty"`
	// HoldsChoices is set if the controller reports an override.Choice, after the other checks have run.
	HoldsChoices bool `json:"holds_choices,omitempty"`
	// WaivesChoices is set if an override.Choice is only a warning, because the checks follow a procedure.
	WaivesChoices bool `json:"waives_choices,omitempty"`
	// Costs, in Request.Turn, takes the place of a role's action.
	Costs *cost.Query `json:"costs,omitempty"`
}

// Reply is a frame from the worker. Exactly one field is set, except that Body, Step and Left may accompany it.
type Reply struct {
	Hello    *Hello        `json:"hello,omitempty"`
	Ready    *Ready        `json:"ready,omitempty"`    // answers Setup
	Event    *runner.Event `json:"event,omitempty"`    // at any time
	Done     *Done         `json:"done,omitempty"`     // answers Apply and Turn
	Surveyed *Surveyed     `json:"surveyed,omitempty"` // answers Survey
	Pong     bool          `json:"pong,omitempty"`

	// Ask is the kind of request that a step makes to the controller. Request.Answer answers it.
	Ask string `json:"ask,omitempty"`
	// Number tells that request from the worker's earlier ones, whose answers may still arrive.
	Number int64  `json:"number,omitempty"`
	Body   []byte `json:"body,omitempty"` // belongs to Ask, or to the Done that answers Tasks
	More   []byte `json:"more,omitempty"` // a leading chunk of the next Body, alone in its frame

	// Step counts the operations that the worker has begun. It is 0 while the
	// worker has nothing to do. Left is the time until the deadline of the current
	// operation. Every reply has both, so that the controller notices a worker
	// that answers pings but makes no progress.
	Step int64         `json:"step,omitempty"`
	Left time.Duration `json:"left,omitempty"`
	// Moves rises whenever the operation's work has moved, which renews its deadline.
	Moves int64 `json:"moves,omitempty"`
}

// Hello is the worker's first frame. It needs no version, because the controller selected the binary by its hash.
type Hello struct {
	PID int `json:"pid"`
}

// Membership is a host with its groups.
type Membership struct {
	Host   string   `json:"host"`
	Groups []string `json:"groups"`
}

// Ready answers Setup.
type Ready struct {
	Failure *runner.Failure `json:"failure,omitempty"` // the host is locked, or a section does not decode
	// Downtime is the refusal for a run that needs the host in service.
	Downtime *runner.Failure `json:"downtime,omitempty"`
	// IsRemoved is set if an earlier run has taken the host out of its cluster.
	IsRemoved bool `json:"is_removed,omitempty"`
	// Release is the release of pgrun that has set the host up, or "".
	Release string `json:"release,omitempty"`
}

// Done ends an Apply, a Turn or a Show.
type Done struct {
	Failure *runner.Failure `json:"failure,omitempty"`
	// Overrides accept the Failure, which no event has reported. They answer an Action with HoldsRisks.
	Overrides []override.Option `json:"overrides,omitempty"`
	// IsChoice is set if the Failure, which no event has reported, is an override.Choice.
	IsChoice bool `json:"is_choice,omitempty"`
	// Costs answers Action.Costs.
	Costs []costrule.Item `json:"costs,omitempty"`
	// Again is set when the host has to act once more after the others.
	Again bool `json:"again,omitempty"`
	// Last is set when the run should end after this play.
	Last bool `json:"last,omitempty"`
	// Parked answers Admit.
	Parked Parked `json:"parked,omitzero"`
	// Idle answers Probe. For each action before the first that may be due, it has a digest of the values that must
	// match on all hosts, or "" if this host has none.
	Idle []string `json:"idle,omitempty"`
	// Side answers a SideQuery.
	Side runner.Side `json:"side,omitzero"`
}

// Surveyed reports whether an action is due.
type Surveyed struct {
	Why  string `json:"why,omitempty"`
	Rank int    `json:"rank,omitempty"`
	// Refused is set when the action is due but must not begin now.
	Refused *runner.Failure `json:"refused,omitempty"`
	// Alike has the values that must be the same on all hosts.
	Alike   map[string]string `json:"alike,omitempty"`
	Failure *runner.Failure   `json:"failure,omitempty"`
}

// What a worker can ask the controller for, while a step runs.
const (
	AskConsult  = "consult"  // a consult.Request
	AskSign     = "sign"     // a certificate; the body is a runner.SigningRequest as JSON
	AskReach    = "reach"    // a new connection to this host
	AskHold     = "hold"     // an action of the poolers; the body is its name
	AskFile     = "file"     // a file that a task names; the body is its path
	AskMeet     = "meet"     // a barrier between tasks
	AskRelay    = "relay"    // a file of another host; the body is a Relay as JSON
	AskEcho     = "echo"     // the body itself, to time the way of a relayed file
	AskDelegate = "delegate" // a task on another host
	AskQuery    = "query"    // what a task needs from the controller and could not be sent before
)

// MaxBody is the largest body that a worker may send.
const MaxBody = 64 << 20

// chunkSize is how much of a body goes into one frame. Base64 in JSON adds a third.
const chunkSize = MaxFrame / 2

// Answer is the controller's response to Reply.Ask. The requested data is in the frame's Body.
type Answer struct {
	Number int64  `json:"number"`           // of the request
	Failed string `json:"failed,omitempty"` // why the request failed
	// Inside is set if the controller runs on the host itself and cannot reach other hosts.
	Inside bool `json:"inside,omitempty"`
}

// Frames splits a request with a large body into frames.
func (r Request) Frames() []Request {
	var frames []Request
	for ; len(r.Body) > chunkSize; r.Body = r.Body[chunkSize:] {
		frames = append(frames, Request{More: r.Body[:chunkSize]})
	}
	return append(frames, r)
}

// Frames splits a reply with a large body into frames.
func (r Reply) Frames() []Reply {
	var frames []Reply
	for ; len(r.Body) > chunkSize; r.Body = r.Body[chunkSize:] {
		frames = append(frames, Reply{More: r.Body[:chunkSize]})
	}
	return append(frames, r)
}

// Pieces reassembles a body that spans several frames.
type Pieces struct {
	Most     int // maximum size in bytes; 0 is unlimited
	buffered []byte
}

// Take reassembles a body that was split across frames. Call it with each frame's More and Body fields. On the last
// frame, which has a non-empty body, it replaces *body with the complete content.
func (p *Pieces) Take(more []byte, body *[]byte) error {
	if p.Most > 0 && len(p.buffered)+len(more)+len(*body) > p.Most {
		return fmt.Errorf("%w: a body of more than %d MiB", ErrFrame, p.Most>>20)
	}
	p.buffered = append(p.buffered, more...)
	if len(*body) > 0 && len(p.buffered) > 0 {
		*body, p.buffered = slices.Concat(p.buffered, *body), nil
	}
	return nil
}

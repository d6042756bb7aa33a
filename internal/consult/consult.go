// Package consult lets a gate have a read-only action run on other hosts of its cluster, for what only they can see.
// The controller asks them whatever the tags and --limit select, since the gate's step affects them anyway.
package consult

import (
	"context"
	"encoding/json"
	"errors"
)

// Kind is the kind of the worker's request. Its body is the action's name.
const Kind = "consult"

// Routes is the action of a balancer that reports a fact for each member that it knows: Reachable, or why it could not
// send clients there. A balancer that is not running reports none.
const Routes = "routes"

// Peers is like Routes, for a member: whether it could replicate from each of the others.
const Peers = "peers"

// NoPrimary is the action of a member that refuses if its PostgreSQL may accept writes.
const NoPrimary = "no-primary"

// Versions is the action that reports a fact for each package on hold: its version. The controller runs it once in a
// run, and repeats the answers.
const Versions = "versions"

// Files is the action of the leader that reports a fact for each file outside its data directory that a database uses:
// what needs the file, and how to install it.
const Files = "needed-files"

// Fitness is the action of a member that refuses if its status denies a failover to it.
const Fitness = "can-take-over"

// BackupGauge is the action that reports a fact of the same name while a backup runs: its gauge.Reading, as JSON.
const BackupGauge = "backup-progress"

// Progress is the action of a member that reports how far its server's copy, recovery or shutdown is. A wait may ask
// for it for as long as that work moves.
const Progress = "progress"

// Reachable is the value of a fact of Routes and Peers.
const Reachable = "reachable"

// Answer is the result of the action on one host.
type Answer struct {
	Host    string            `json:"host"`
	Facts   map[string]string `json:"facts,omitempty"`
	Refusal string            `json:"refusal,omitempty"`
	Unknown string            `json:"unknown,omitempty"` // why the host gave no result
	Foreign bool              `json:"foreign,omitempty"` // the host belongs to another cluster
}

// Controller sends the request for an action, and returns a list of Answer as JSON.
type Controller func(ctx context.Context, action string) ([]byte, error)

type controllerKey struct{}

// WithController returns a context for FromContext. The worker calls it.
func WithController(ctx context.Context, c Controller) context.Context {
	return context.WithValue(ctx, controllerKey{}, c)
}

// FromContext returns the controller, or nil, for code that has no runner.Observer and can do without answers:
// apt.Packages and progress gauges. A gate uses Observer.Controller.
func FromContext(ctx context.Context) Controller {
	c, _ := ctx.Value(controllerKey{}).(Controller)
	return c
}

// Hosts returns the answers of the hosts that have the action, in inventory order. It fails if c is nil, since a gate
// would take the lack of answers for a lack of objections.
func (c Controller) Hosts(ctx context.Context, action string) (answers []Answer, err error) {
	if c == nil {
		return nil, errors.New("cannot query the other hosts without a controller")
	}
	body, err := c(ctx, action)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(body, &answers)
	return answers, err
}

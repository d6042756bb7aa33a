// Package queries has the questions that pgrun's roles ask the other hosts of their cluster: see package consult.
package queries

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/runner/consult"
)

// ByName has a string for each member, package or file.
type ByName map[string]string

// Listing is a host's answer of that type.
type Listing = consult.Answer[ByName]

// Objection is a host's refusal, or nil.
type Objection = consult.Answer[*advice.Problem]

const (
	// Routes asks a balancer about each member that it knows: Reachable, or why it could not send clients there. A
	// balancer that is not running knows none.
	Routes consult.Query[ByName] = "routes"
	// Peers is like Routes, for a member: whether it could replicate from each of the others.
	Peers consult.Query[ByName] = "peers"
	// Versions asks for the version of each package on hold. The controller asks once in a run, and repeats the answers.
	Versions consult.Query[ByName] = "versions"
	// Files asks the leader about each file outside its data directory that a database uses: what needs the file, and how
	// to install it.
	Files consult.Query[ByName] = "needed-files"

	// NoPrimary asks a member to object if its PostgreSQL may accept writes.
	NoPrimary consult.Query[*advice.Problem] = "no-primary"
	// Fitness asks a member to object if its status denies a failover to it.
	Fitness consult.Query[*advice.Problem] = "can-take-over"
	// Idle asks a host to object while it does work that a reboot of any host could break.
	Idle consult.Query[*advice.Problem] = "idle"

	// BackupGauge asks how far a running backup is. A wait may ask this, and Progress, for as long as the work moves.
	BackupGauge consult.Query[gauge.Reading] = "backup-progress"
	// Progress asks a member how far its server's copy, recovery or shutdown is.
	Progress consult.Query[Work] = "progress"

	// Backups asks a backup host about its repository. It works before pgBackRest is installed.
	Backups consult.Query[Repository] = "stored-backups"
	// PooledClients asks a pooler for the number of its clients, idle ones included, of each database and each role that
	// has some. A key is OfDatabase or OfRole, and the name.
	PooledClients consult.Query[map[string]int] = "pooled-clients"
	// Lockouts asks a member why replicas could not log in again.
	Lockouts consult.Query[Lockout] = "lockouts"
	// TrustsCA asks an etcd member whether it trusts the inventory's CA. A member without data answers nil.
	TrustsCA consult.Query[*bool] = "trusts-ca"
	// MemberData asks a database host whether its Patroni has data.
	MemberData consult.Query[bool] = "member-data"
)

// Reachable is the good answer to Routes and Peers.
const Reachable = "reachable"

// The prefixes in an answer to PooledClients.
const (
	OfDatabase = "database "
	OfRole     = "role "
)

// Work is what a server is busy with. Reading.What is "" if it is idle.
type Work struct {
	Reading gauge.Reading
	Cause   string // why it may stand still
}

// Repository is what a backup host has of the cluster.
type Repository struct {
	Directory  string
	HasBackups bool
	Segment    string // the last one in its archive
	Arrived    time.Time
}

// Lockout has the reasons why a replica could not log in.
type Lockout struct {
	Role string // whichever member is the leader
	Rule string // if this one is
}

// ReadBackupGauge returns how far a running backup is, if a host reports one.
func ReadBackupGauge(ctx context.Context) (reading gauge.Reading, isKnown bool) {
	answers, _ := BackupGauge.Ask(ctx, FromContext(ctx)) // there are none with --local
	running, isKnown := lists.Find(answers, func(a consult.Answer[gauge.Reading]) bool { return a.Value.What != "" })
	return running.Value, isKnown
}

type controllerKey struct{}

// WithController returns a context for FromContext. The worker calls it.
func WithController(ctx context.Context, c consult.Controller) context.Context {
	return context.WithValue(ctx, controllerKey{}, c)
}

// FromContext returns the controller, or nil, for code that has no runner.Observer and can do without answers:
// apt.Packages and progress gauges. A gate uses Observer.Controller.
func FromContext(ctx context.Context) consult.Controller {
	c, _ := ctx.Value(controllerKey{}).(consult.Controller)
	return c
}

// send asks the controller itself.
func send[In, Out any](ctx context.Context, c consult.Controller, q consult.Query[Out], input In,
) ([]consult.Answer[Out], error) {
	text, err := json.Marshal(input)
	if err != nil {
		return nil, err
	}
	return q.Send(ctx, c, text)
}

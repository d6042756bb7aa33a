// Package clonestate describes the procedure of clone.yml: its steps, its state in etcd, and what it needs of the
// source.
//
// The state is written only once the copy is complete. Until then the cluster is untouched, so there is no rollback.
package clonestate

import (
	"context"
	"maps"
	"time"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/stored"
	"github.com/pgrun/pgrun/runner"
)

const name = "clone"

// The actions, in order. Stanza belongs to the role pgbackrest. The others belong to patroni, because a clone need not
// have backups.
const (
	Check        = "clone-check"
	Plan         = "clone-plan"
	Prepare      = "clone-prepare"
	CheckCopy    = "clone-inspect"
	Begin        = "clone-begin"
	Stop         = "clone-halt"
	Replace      = "clone-replace"
	Stanza       = "clone-stanza"
	Follow       = "clone-follow"
	MarkFollowed = "clone-finish"
	Clean        = "clone-clean"
	Close        = "clone-close"
)

// Procedure describes clone.yml.
func Procedure() runner.Procedure {
	const role = "patroni"
	return runner.Procedure{
		Name: name, Playbook: "clone.yml", Scope: runner.OneCluster | runner.AllHosts, Occupies: "postgres",
		Steps: []runner.Step{
			{Role: role, Action: Check}, {Role: role, Action: Plan, Scope: platform.ReadsSource},
			{Role: role, Action: Prepare, Scope: platform.ReadsSource}, {Role: role, Action: CheckCopy},
			{Role: role, Action: Begin, NoReturn: true}, {Role: role, Action: Stop}, {Role: role, Action: Replace},
			{Role: "pgbackrest", Action: Stanza}, {Role: role, Action: Follow},
			{Role: role, Action: MarkFollowed, Whole: true}, {Role: role, Action: Clean}, {Role: role, Action: Close},
		},
		Allows: []runner.Step{
			{Role: "pgbouncer", Action: platform.ActionRelease}, {Role: role, Action: "resume"}, {Role: role, Action: "reinit"},
			{Role: role, Action: "slots"},
			{Role: "etcd", Action: "removable"}, {Role: "etcd", Action: "remove"}, {Role: "etcd", Action: "leave"},
			{Role: "patroni", Action: platform.ActionCheckName},
			{Role: "patroni", Action: "check-removal"}, {Role: "patroni", Action: "reread-etcd"},
		},
	}
}

// State describes a complete copy, and how far it has replaced the cluster's data.
type State struct {
	Host   string    `json:"host"` // has the copy
	From   string    `json:"from"`
	Target string    `json:"target"`
	Began  time.Time `json:"began"`
	System string    `json:"system"` // the copy's new system identifier
	// Locations and Locales are what the other members need for the copy.
	Locations []string `json:"locations,omitempty"`
	Locales   []string `json:"locales,omitempty"`
	Notes     []string `json:"notes,omitempty"` // what was turned off
	// Warnings name what still ties the copy to other servers.
	Warnings []string `json:"warnings,omitempty"`

	Replaced bool `json:"replaced,omitempty"` // the copy is the data of Host
	Followed bool `json:"followed,omitempty"` // the other members have it too

	journal *runner.Journal

	Format release.Format `json:"format"`
}

// Read returns the state of the open procedure, or nil if there is none.
func Read(ctx context.Context, o *runner.Observer) (*State, error) {
	j, err := journal.Read(ctx, o, o.View)
	if err != nil {
		return nil, err
	}
	if err := importstate.RefuseOther(j); err != nil {
		return nil, err
	}
	if j != nil && j.Procedure != name {
		return nil, runner.Refusing("%s, and that has not finished", j.What).
			Next("to see how to finish that procedure first, run `pgrun status`")
	}
	s, err := stored.Decode[State](j, name)
	if s != nil {
		s.journal = j
	}
	return s, err
}

// Open stores a new state. It replaces that of an earlier clone which all members have.
func (s *State) Open(ctx context.Context, h modules.Host, o *runner.Observer) error {
	former, err := Read(ctx, o)
	if err != nil {
		return err
	}
	s.journal = &runner.Journal{
		Procedure: name, Owner: o.Operator, Given: maps.Clone(o.Given), What: "the cluster is being cloned from " + s.From,
	}
	if former != nil && former.Followed {
		s.journal.Revision = former.journal.Revision
	}
	return s.Write(ctx, h, o.View, Begin)
}

// Write records that a step has taken effect.
func (s *State) Write(ctx context.Context, h modules.Host, v *runner.View, step string) error {
	s.journal.Step, s.Replaced, s.Followed = step, step != Begin, step == MarkFollowed
	return stored.Write(ctx, h, v, s.journal, s)
}

// Delete closes the procedure.
func (s *State) Delete(ctx context.Context, h modules.Host, v *runner.View) error {
	return journal.Close(ctx, h, v, s.journal)
}

// RefuseTags refuses a run that may leave out the checks.
func RefuseTags(o *runner.Observer) error {
	if !o.Tagged {
		return nil
	}
	return runner.Refusing("clone.yml needs all of its steps").Next("run it without --tags and --skip-tags")
}

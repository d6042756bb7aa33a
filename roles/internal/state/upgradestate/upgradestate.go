// Package upgradestate stores the procedure state of a major PostgreSQL upgrade in etcd.
package upgradestate

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/stored"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the procedure.
const Name = "major-upgrade"

// The actions, in order. The pgbackrest role implements Repoint and Stanza; the patroni role implements the others.
const (
	Rehearse = "major-rehearse"
	Begin    = "major-begin"
	Detach   = "major-detach"
	Stop     = "major-stop"
	Convert  = "major-convert"
	Link     = "major-link"
	Repoint  = "major-repoint"
	Lead     = "major-lead"
	Follow   = "major-follow"
	Serve    = "major-serve"
	Stanza   = "major-stanza"
	Analyze  = "major-analyze"
	Finish   = "major-finish"
	Clean    = "major-clean"
	Close    = "major-close"
	Advise   = "major-advise" // after site.yml

	// These roll back to the old version before the new one has accepted writes.
	Return   = "major-return"
	Rejoin   = "major-rejoin"
	Returned = "major-returned"

	// These roll back to the rollback replica, which stayed on the old version.
	Undoable = "major-undoable"
	Undo     = "major-undo"
	Halt     = "major-halt"
	Revive   = "major-revive"
	Recopy   = "major-recopy"
)

// Procedure describes the steps of a major upgrade.
func Procedure() runner.Procedure {
	steps := func(actions ...string) (list []runner.Step) {
		for _, action := range actions {
			step := runner.Step{Role: "patroni", Action: action, Whole: action == Serve, Scope: runner.OneCluster}
			switch action {
			case Repoint, Stanza:
				step.Role = "pgbackrest"
			case Rehearse, Link:
				step.Scope |= platform.MayRelay
			case Lead, Returned, Serve, Close, Undo:
				step.Scope |= platform.Parks
			}
			list = append(list, step)
		}
		return list
	}
	return runner.Procedure{
		Name: Name, Playbook: "major-upgrade.yml", UndoPlaybook: "major-upgrade-undo.yml",
		Scope: runner.AllHosts, Occupies: "postgres", Stuck: adviseStuck, Parking: describeParking,
		Steps: steps(Rehearse, Begin, Detach, Stop, Convert, Link, Repoint, Lead, Return, Rejoin, Returned, Follow, Stanza,
			Serve, Analyze, Finish, Clean, Close, Advise),
		Undo: steps(Return, Rejoin, Returned, Undoable, Undo, Halt, Repoint, Revive, Recopy, Stanza, Close),
		Allows: []runner.Step{
			{Role: "pgbouncer", Action: platform.ActionRelease},
			{Role: "pgbackrest", Action: "copyable"}, {Role: "pgbackrest", Action: "copy"},
		},
	}
}

// adviseStuck returns the advice for an interrupted upgrade that can no longer roll back without data loss.
func adviseStuck(_ *runner.View, j runner.Journal) *advice.Problem {
	open := runner.Refusing("%s, and that has not finished", j.What)
	switch j.Step {
	case undoingStep:
		return open.Next("run major-upgrade-undo.yml again")
	case Lead:
		return open.Next("run major-upgrade.yml again, which resumes the upgrade").
			Next("or, if there is a rollback replica and you can lose what the new version has written, run `pgrun " +
				"major-upgrade-undo.yml`")
	}
	return nil
}

// undoingStep is the step recorded during an undo. It is deliberately not the name of an action, so that the runner
// does not treat the upgrade as being past the step marked Whole.
const undoingStep = "undo"

// Phase is the progress of an upgrade.
type Phase string

// The phases. Only the first two allow a rollback that loses no writes.
const (
	Begun     Phase = "begun"     // the old data is intact on all members
	Returning Phase = "returning" // rolling back; a commit is no longer allowed
	Committed Phase = "committed" // the new version may start
	Upgraded  Phase = "upgraded"  // the new version serves clients
	Finishing Phase = "finishing" // the old data is being removed
	Undoing   Phase = "undoing"   // the rollback replica is taking over
	Undone    Phase = "undone"    // the rollback replica is the leader
)

// Plan is the procedure state of an upgrade that has begun.
type Plan struct {
	Phase  Phase  `json:"phase"`
	From   int    `json:"from"`
	To     int    `json:"to"`
	Leader string `json:"leader"`         // the host that runs pg_upgrade
	Kept   string `json:"kept,omitempty"` // the rollback replica, which stays on the old version
	// OldSystem and NewSystem are the system identifiers of the data.
	OldSystem string `json:"old_system"`
	NewSystem string `json:"new_system,omitempty"`
	// Stopped is when the old version stopped accepting writes, and Checkpoint is its shutdown checkpoint.
	Stopped    time.Time `json:"stopped,omitzero"`
	Checkpoint string    `json:"checkpoint,omitempty"`
	// Converted is the checkpoint at which pg_upgrade left the new data. The checkpoint advances once a server runs on
	// that data.
	Converted string `json:"converted,omitempty"`
	Parts     int    `json:"parts,omitempty"` // number of bundle parts; with 0, the replicas are reinitialized
	// Changed is a table file that was modified after the shutdown checkpoint. If it is set, no replica links its files.
	Changed string `json:"changed,omitempty"`
	// Reindex lists the databases with indexes that were built under another collation.
	Reindex  []string `json:"reindex,omitempty"`
	Analyzed bool     `json:"analyzed,omitempty"`
	Failure  string   `json:"failure,omitempty"` // the reason for the rollback

	journal *runner.Journal // as this host has last read or written it
}

// Returns reports whether a lossless rollback to the old version is possible or in progress.
func (p Plan) Returns() bool { return p.Phase == Begun || p.Phase == Returning }

// Switches reports whether the host is about to start PostgreSQL on the data of a different major version.
func (p Plan) Switches(host string) bool {
	if p.Phase == Undoing {
		return host == p.Kept
	}
	return p.Phase == Begun && p.Converted != "" && host != p.Kept
}

// Serves reports whether the cluster may accept writes on its final version. That is the new version, or the old
// version after an undo.
func (p Plan) Serves() bool { return !p.Returns() && p.Phase != Undoing }

// Left returns the system identifier of the version that the cluster abandons: the old one, or the new one after an
// undo.
func (p Plan) Left() string {
	if p.Phase == Undone {
		return p.NewSystem
	}
	return p.OldSystem
}

// Read returns the state of the major upgrade from etcd, or nil if no major upgrade is in progress.
func Read(ctx context.Context, send api.Sender, v *runner.View) (*Plan, error) {
	j, err := journalkey.Read(ctx, api.Of(v, send), v)
	if err != nil {
		return nil, fmt.Errorf("cannot read the procedure state in etcd: %w", err)
	}
	if err := importstate.RefuseOther(j); err != nil {
		return nil, err
	}
	p, err := stored.Decode[Plan](j, Name)
	if err != nil {
		return nil, err
	}
	if p != nil {
		p.journal = j
	}
	return p, nil
}

// Unfinished returns the refusal that blocks other runs while an upgrade is unfinished. It works without an etcd
// quorum, and returns nil if etcd does not respond.
func Unfinished(ctx context.Context, send api.Sender, v *runner.View) *advice.Problem {
	j, _ := journalkey.Glance(ctx, api.Of(v, send), v)
	if j == nil || j.Procedure != Name {
		return nil
	}
	return Procedure().Refusal(v, *j)
}

// Write stores the plan. It refuses if another host has changed the procedure state since the plan was read. This
// prevents the leader from committing the upgrade while another member starts a rollback.
func (p *Plan) Write(ctx context.Context, h modules.Host, o *runner.Observer) error {
	if p.journal == nil {
		p.journal = &runner.Journal{Procedure: Name, Owner: o.Operator}
	}
	j := p.journal
	j.Step, j.Parked = Begin, nil
	j.What = fmt.Sprintf("the cluster is being upgraded from PostgreSQL %d to %d", p.From, p.To)
	switch p.Phase {
	case Committed:
		j.Step = Lead
		if p.Kept != "" {
			j.Parked = []string{p.Kept}
		}
	case Upgraded, Finishing:
		j.Step = Serve
		if p.Kept != "" {
			j.Parked, j.What = []string{p.Kept}, p.describeRollbackReplica().String()
		}
	case Undoing, Undone:
		j.Step, j.What = undoingStep, fmt.Sprintf("the upgrade to PostgreSQL %d is being rolled back", p.To)
		for member := range o.Each("postgres") {
			if member.Name != p.Kept {
				j.Parked = append(j.Parked, member.Name)
			}
		}
	}
	return stored.Write(ctx, h, o.View, j, p)
}

func (p Plan) describeRollbackReplica() advice.Text {
	finish := advice.Command("major-upgrade.yml", "-e", "finish=true")
	if p.Phase == Finishing {
		return advice.Format("%s is being upgraded to PostgreSQL %d: %s resumes that", p.Kept, p.To, finish)
	}
	return advice.Format("%s is stopped on PostgreSQL %d, as the rollback replica: %s upgrades it to %d, "+
		"and major-upgrade-undo.yml rolls back to it", p.Kept, p.From, finish, p.To)
}

// Close deletes the procedure state.
func (p *Plan) Close(ctx context.Context, h modules.Host, v *runner.View) error {
	return journal.Close(ctx, h, v, p.journal)
}

func describeParking(j runner.Journal) advice.Text {
	var p Plan
	if json.Unmarshal(j.Data, &p) != nil || p.describeRollbackReplica().String() != j.What {
		return advice.Say(j.What)
	}
	return p.describeRollbackReplica()
}

// Package restorestate records in etcd that a cluster is being restored from a backup, so that every host and every
// later run can see this. No other run may start a member meanwhile, because that member would become the leader with
// the old data.
package restorestate

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/stored"
	"github.com/pgrun/pgrun/runner"
)

// Plan is the procedure state of a restore in progress.
type Plan struct {
	Host   string    `json:"host"`   // the host that restores; the others clone it
	Target string    `json:"target"` // as given by the operator
	Began  time.Time `json:"began"`
	// To is the time up to which the restored data is known to match the old data; zero means all of it.
	To time.Time `json:"to,omitzero"`
	// Led is set if Host was the leader when the restore began or when Host was stopped. In that case Host has all writes.
	Led bool `json:"led,omitempty"`
	// Halted is set when Host, the last member to stop, has stopped. Until then Host must be the leader.
	Halted bool `json:"halted,omitempty"`
	// Last is the last member to stop before Host. Apart from Host, it has the newest data, unless it lagged.
	Last string `json:"last,omitempty"`
	// Replaced is set once the restored data has replaced the old data. From then on, a rollback is possible only from the
	// old data directory.
	Replaced bool `json:"replaced,omitempty"`
	// Followed is set once all members have the restored data. Only a new backup remains to be taken.
	Followed bool `json:"followed,omitempty"`

	journal *runner.Journal // the procedure state as this host last read or wrote it
}

// Former returns the path to which the old contents of a data directory are moved.
func (p Plan) Former(data string) string {
	return data + ".before-" + p.Began.UTC().Format("20060102-150405")
}

// Orphaned reports whether the host that restores is no longer in the inventory.
func (p Plan) Orphaned(v *runner.View) bool { return !isMember(v, p.Host) }

func isMember(v *runner.View, name string) bool {
	return slices.ContainsFunc(v.Group("postgres"), func(m runner.Peer) bool { return m.Name == name })
}

// Keeper returns the host that updates and deletes the restore plan. That is normally the restoring host. If the
// restoring host is gone, it is the host with the newest data.
func (p Plan) Keeper(v *runner.View) string {
	members := v.Group("postgres")
	switch {
	case !p.Orphaned(v) || len(members) == 0:
		return p.Host
	case isMember(v, p.Last):
		return p.Last
	}
	return members[0].Name
}

// Read returns the restore plan in etcd, or nil if there is none. If the plan's Followed field is set, all members have
// the restored data and only a new backup remains to be taken. It refuses during an import.
func Read(ctx context.Context, send api.Sender, v *runner.View) (*Plan, error) {
	return planOf(journalkey.Read(ctx, api.Of(v, send), v))
}

func planOf(j *runner.Journal, err error) (*Plan, error) {
	if err != nil {
		return nil, err
	}
	if err := importstate.RefuseOther(j); err != nil {
		return nil, err
	}
	p, err := stored.Decode[Plan](j, name)
	if p != nil {
		p.journal = j
	}
	return p, err
}

// Begin records in etcd that the restore has started. It overwrites the record of an earlier restore that lacks only
// its final backup.
func (p *Plan) Begin(ctx context.Context, h modules.Host, o *runner.Observer) error {
	former, err := Read(ctx, h.Send, o.View)
	if err != nil {
		return err
	}
	p.journal = &runner.Journal{Procedure: name, Owner: o.Operator, Given: maps.Clone(o.Given)}
	delete(p.journal.Given, runner.Consent().Name) // the operator must consent again
	if former != nil && (former.Followed || former.Began.Equal(p.Began)) {
		p.journal.Revision = former.journal.Revision
	}
	return p.Write(ctx, h, o.View)
}

// Write stores the plan. It refuses if another run has changed the procedure state since the plan was read.
func (p Plan) Write(ctx context.Context, h modules.Host, v *runner.View) error {
	if p.journal == nil {
		return p.Begin(ctx, h, &runner.Observer{View: v})
	}
	p.journal.Step, p.journal.What = p.lastStep(), "the cluster is being restored ("+p.Target+")"
	return stored.Write(ctx, h, v, p.journal, p)
}

// lastStep returns the last step that took effect. After an undo, the result can be an earlier step than before.
func (p Plan) lastStep() string {
	switch {
	case p.Followed:
		return followed
	case p.Replaced:
		return replaced
	case p.Halted || p.Last != "":
		return halted
	}
	return prepared
}

// DeletePlan deletes the restore plan from etcd.
func DeletePlan(ctx context.Context, h modules.Host, v *runner.View) error {
	if err := DeletePrefix(ctx, h, v, endsPrefix(v)); err != nil {
		return err
	}
	p, err := Read(ctx, h.Send, v)
	if p == nil {
		return err
	}
	return journal.Close(ctx, h, v, p.journal)
}

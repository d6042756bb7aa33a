// Package importstate stores the procedure state of an import by logical replication in etcd. See docs/import.md.
package importstate

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/state/stored"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the procedure.
const Name = "import"

// The actions. All but Route are the patroni role's.
const (
	Check   = "import-check"
	Members = "import-members"
	Begin   = "import-begin"
	Copy    = "import-copy"

	Switchable = "import-switchable"
	Switch     = "import-switch"
	Undoable   = "import-undoable"
	Undo       = "import-undo"
	// Clean removes what a switchover or a rollback has made needless, once clients write again.
	Clean = "import-clean"

	// Route opens or closes a host's client ports, as the phase demands.
	Route = "import-route"
)

// Procedure describes the steps of an import. It blocks no repair: an import lasts for weeks, and other runs leave
// blocked databases alone.
func Procedure() runner.Procedure {
	return runner.Procedure{
		Name: Name, Playbook: "import.yml", UndoPlaybook: "import-undo.yml", Scope: scope, Occupies: "postgres",
		Steps: listSteps(Check, Members, Begin, Copy), Undo: listSteps(Undoable, Undo, Clean),
	}
}

// Switchover gives the steps of the switchover their scope. Its state is that of Procedure.
func Switchover() runner.Procedure {
	return runner.Procedure{
		Name: "import-switchover", Playbook: "import-switchover.yml", Scope: scope,
		Steps: listSteps(Switchable, Switch, Clean),
	}
}

const scope = runner.AllHosts | platform.OnSurvivors

func listSteps(actions ...string) (list []runner.Step) {
	for _, action := range actions {
		list = append(list, runner.Step{Role: "patroni", Action: action, Whole: true, Scope: runner.OneCluster})
	}
	return list
}

// Phase is the progress of an import. It decides which side may accept writes.
type Phase string

// The phases.
const (
	Following     Phase = "following" // the source accepts writes
	Switching     Phase = "switching" // the source may be blocked, and may be opened again
	Opening       Phase = "opening"   // this cluster has all rows, and is being opened
	Switched      Phase = "switched"  // this cluster accepts writes
	Finishing     Phase = "finishing" // reverse replication is being removed
	SwitchingBack Phase = "returning" // this cluster may be blocked, and may be opened again
	Undoing       Phase = "undoing"   // the source has all rows, and is being opened and cleaned
	Undone        Phase = "undone"    // the source has nothing of pgrun, and this cluster a stale copy
)

// Plan is the procedure state of an import. It has no secret.
type Plan struct {
	Phase Phase `json:"phase"`
	// ID tells this import's objects from those of another one.
	ID        string          `json:"id"`
	Source    importer.Source `json:"source"`
	Databases []string        `json:"databases"`
	LeftOut   []string        `json:"left_out,omitempty"`
	Keyless   string          `json:"keyless,omitempty"`
	// Accepted has the values of -e accept of all runs.
	Accepted []string `json:"accepted,omitempty"`
	// Excluded is fixed when the import begins.
	Excluded importer.Exclusions `json:"excluded,omitzero"`
	// IsCopied is set once the first copy has been verified.
	IsCopied bool `json:"is_copied,omitempty"`
	// HasRollback is set from the moment that reverse replication is prepared.
	HasRollback bool `json:"has_rollback,omitempty"`
	// IsClean is set once the replication into this cluster has been removed after the switchover.
	IsClean bool `json:"is_clean,omitempty"`
	// IsForced is set once this cluster was chosen without the source's last rows. Nothing may flow back then.
	IsForced bool `json:"is_forced,omitempty"`
	// HasLeftovers is set if the source was ignored when its slots were due to be dropped.
	HasLeftovers bool `json:"has_leftovers,omitempty"`
	// Nonce differs in each write. The client of etcd takes an equal value for its own, so two runs that make the same
	// change would both succeed.
	Nonce string `json:"nonce,omitempty"`

	journal *runner.Journal // as this host has last read or written it
}

// Read returns the state of the import from etcd, or nil if there is none.
func Read(ctx context.Context, send api.Sender, v *runner.View) (*Plan, error) {
	j, err := journalkey.Read(ctx, api.Of(v, send), v)
	if err != nil {
		return nil, fmt.Errorf("cannot read the procedure state in etcd: %w", err)
	}
	return Decode(j)
}

// Decode returns the import of a procedure state, or nil if it has none.
func Decode(j *runner.Journal) (*Plan, error) {
	p, err := stored.Decode[Plan](j, Name)
	if p != nil {
		p.journal = j
	}
	return p, err
}

// Replace makes p take the place of an earlier import, which may be nil, at its next Write.
func (p *Plan) Replace(earlier *Plan) {
	if earlier != nil {
		p.journal = earlier.journal
	}
}

// Write stores the plan. It refuses if the state has changed since it was read, so that two runs cannot open both
// sides.
func (p *Plan) Write(ctx context.Context, h modules.Host, o *runner.Observer) error {
	if p.journal == nil {
		p.journal = &runner.Journal{Procedure: Name, Step: Begin, Owner: o.Operator}
	}
	p.journal.What, p.Nonce = p.Describe().String(), rand.Text()
	return stored.Write(ctx, h, o.View, p.journal, p)
}

// Enter is like Write, with another phase. After a failure, p keeps its phase.
func (p *Plan) Enter(ctx context.Context, h modules.Host, o *runner.Observer, phase Phase) error {
	next := *p
	next.Phase = phase
	if err := next.Write(ctx, h, o); err != nil {
		return err
	}
	*p = next
	return nil
}

// Revision identifies the stored state as this host has last read or written it. It is 0 if there is none.
func (p *Plan) Revision() int64 {
	if p == nil || p.journal == nil {
		return 0
	}
	return p.journal.Revision
}

// Close deletes the procedure state.
func (p *Plan) Close(ctx context.Context, h modules.Host, v *runner.View) error {
	if err := journal.Close(ctx, h, v, p.journal); err != nil {
		return err
	}
	p.journal = nil
	return nil
}

// Describe says where the import stands, and what comes next.
func (p *Plan) Describe() advice.Text {
	state, next := p.describeState()
	return advice.Format("%s; %s", state, next)
}

// Refuse returns a refusal that is explained by the import's state.
func (p *Plan) Refuse(headline string) error {
	state, next := p.describeState()
	return runner.Refusing("%s", headline).Because("%s", state).Next("%s", next)
}

func (p *Plan) describeState() (state string, next advice.Text) {
	source := p.Source.String()
	switch p.Phase {
	case Following:
		if !p.IsCopied {
			return "the cluster is being imported from " + source, advice.Format("to join or continue the copy, run `pgrun " +
				"import.yml`")
		}
		return "the cluster follows " + source + ", and is closed to clients",
			advice.Format("to move the clients, run `pgrun import-switchover.yml`")
	case Switching, Opening:
		return "the switchover from " + source + " has not finished",
			advice.Format("to continue, run `pgrun import-switchover.yml`")
	case Switched, Finishing:
		if p.IsForced || p.HasLeftovers {
			return "the cluster has taken over without " + source,
				advice.Format("to end the import, run `pgrun import-switchover.yml -e finish=true -e ignore=source`")
		}
		return "the cluster has taken over from " + source,
			advice.Format("to end the import, run `pgrun import-switchover.yml -e finish=true`")
	case SwitchingBack, Undoing:
		return "the rollback to " + source + " has not finished", advice.Format("to continue, run `pgrun import-undo.yml`")
	}
	return "the import from " + source + " was rolled back, and the cluster stays closed to clients",
		advice.Format("to begin again, run `pgrun import.yml`")
}

package etcd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// settle is how long an action may wait until a member is back.
const settle = 2 * time.Minute

// Actions are those of every service, and four kinds more. check compares etcd's
// members with the inventory. replace acts on one member at a time. removable, remove
// and leave take a host out of the cluster. strike is the part of a drill.
func (r *Role) Actions() []runner.Action {
	return append(append(service.Actions(r.service), r.reread()),
		runner.Action{Name: "check", Unanimous: true, Do: r.members},
		runner.Action{Name: "replace", OneByOne: true, Due: r.replaceDue, Gate: r.gateQuorum, Settle: settle, Do: r.replace},
		runner.Action{Name: "removable", Takes: naming.Departs(), Unanimous: true, Do: r.removable},
		runner.Action{Name: "remove", Takes: naming.Departs(), OneByOne: true, Once: true, Due: r.removeDue, Gate: r.removeGate, Do: r.remove},
		runner.Action{Name: "leave", Takes: naming.Departs(), Unanimous: true, Do: r.leave},
		r.strike(),
	)
}

// reread is a restart for rotate-ca.yml, which --no-restart does not postpone: a member
// that has not read the authorities would refuse the others after the next step.
func (r *Role) reread() runner.Action {
	actions := service.Actions(r.service)
	action := actions[slices.IndexFunc(actions, func(a runner.Action) bool { return a.Restarts })]
	action.Name, action.Restarts = "reread", false
	return action
}

func (r *Role) service(v *runner.View) service.Service { return newMember(r, v).service() }

func (m *member) service() service.Service {
	read := []string{configPath}
	if m.secured() { // etcd reads its own certificate again by itself, but not the authority's
		read = append(read, pki.AuthorityPath)
	}
	return service.Service{
		Title: "etcd", Packages: packages(),
		Unit:   modules.Service{Name: unit, Restart: read, NoBlock: true},
		DropIn: fmt.Sprintf(dropInText, m.data, m.walDir(), m.permission(), configPath), Shield: m.shield(),
		Present: m.hasData, Version: m.version, Suits: m.refuseCandidate,
		Facts: m.facts, Left: m.full, Well: m.gateAllHealthy, Rank: m.rank, Restart: m.restart,
	}
}

// rank puts the leader last. So leadership moves only once, and to a member that has
// been restarted already.
func (m *member) rank(ctx context.Context, o *runner.Observer) (int, error) {
	s, err := m.here(o.Get).Status(ctx)
	if err != nil {
		return 0, fmt.Errorf("whether %s leads etcd: %w", m.me.Name, err)
	}
	if s.Leads() {
		return 1, nil
	}
	return 0, nil
}

func (m *member) version(ctx context.Context, r modules.Reader) (string, error) {
	s, err := m.here(r.Get).Status(ctx)
	if err != nil {
		return "", fmt.Errorf("version of the running etcd: %w", err)
	}
	return s.Version, nil
}

// restart takes a member down for a moment. A leader hands leadership over first.
func (m *member) restart(ctx context.Context, t *runner.Target, unit modules.Restart) error {
	c, err := m.inspect(ctx, t.Get)
	if err != nil {
		return err
	}
	if err := m.refuseInstalled(ctx, t, c); err != nil {
		return err
	}
	return t.Ensure(ctx, m.transferLeadership(), unit, m.serving("etcd is back", settle))
}

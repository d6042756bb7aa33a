package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/regions"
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
		runner.Action{Name: regions.Refound, Do: r.refound},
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

// facts tell whether this member leads, and how large its data is.
func (m *member) facts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	s, err := m.here(o.Get).Status(ctx)
	if err != nil {
		return nil, err
	}
	role := "follower"
	if s.Leads() {
		role = "leader"
	}
	return []runner.Fact{{Name: "role", Value: role},
		{Name: "data", Value: fmt.Sprintf("%.1f of %.0f MB", float64(s.Size)/1e6, float64(m.quota())/1e6)}}, nil
}

// quota is the most that the database may hold, in bytes.
func (m *member) quota() int64 { return int64(m.QuotaMB) << 20 }

// full says that etcd takes no more writes, or soon will not.
func (m *member) full(ctx context.Context, o *runner.Observer) ([]string, error) {
	s, err := m.here(o.Get).Status(ctx)
	if err != nil {
		return nil, err
	}
	const advice = "find what fills it (`%s get --prefix --keys-only /`), delete that, then compact and defragment etcd"
	switch ctl := api.Ctl(m.me.Client); {
	case slices.ContainsFunc(s.Errors, func(text string) bool { return strings.Contains(text, "NOSPACE") }):
		return []string{fmt.Sprintf("etcd is full and takes no writes, so no replica could take over: "+advice+", "+
			"and end the alarm (`%s alarm disarm`)", ctl, ctl)}, nil
	case s.Size > m.quota()/5*4:
		return []string{fmt.Sprintf("etcd has used %d %% of its quota (etcd.quota_mb), and takes no writes when that is "+
			"full: "+advice, s.Size*100/m.quota(), ctl)}, nil
	}
	return nil, nil
}

// strike is what `pgrun drill --kill etcd` does to the member that leads.
func (r *Role) strike() runner.Action {
	return runner.Action{
		Name: runner.ActionStrike, Takes: service.DrillVariables(),
		Due: func(ctx context.Context, o *runner.Observer) (string, error) {
			if service.Killed(o) != service.Etcd {
				return "", nil
			}
			s, err := newMember(r, o.View).here(o.Get).Status(ctx)
			if err != nil || !s.Leads() {
				return "", err
			}
			return "it leads etcd", nil
		},
		Do: func(ctx context.Context, t *runner.Target) error {
			away := time.Duration(0)
			if len(t.Group(Name)) > 2 { // otherwise the others have no quorum
				away = service.Absence
			}
			return t.Ensure(ctx, service.Crash("etcd", unit, away))
		},
	}
}

const transferDeadline = 30 * time.Second

// transferLeadership hands leadership to another member. If the leader just stopped,
// the cluster would have none until the next election, and every lease would start
// again with its whole time to live, Patroni's leader key among them.
func (m *member) transferLeadership() modules.Module {
	return modules.Func{Name: "hand etcd's leadership over",
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			s, err := m.here(r.Get).Status(ctx)
			if err != nil {
				return nil, err
			}
			if !s.Leads() {
				return nil, nil
			}
			c, err := m.inspect(ctx, r.Get)
			if err != nil {
				return nil, err
			}
			successor, ok := c.successor(s.MemberID)
			if !ok {
				if len(c.voters()) == 1 {
					return nil, nil // nobody to hand it to
				}
				return nil, errors.New("no other member is healthy")
			}
			return m.handOver(successor), nil
		}}
}

func (m *member) handOver(successor api.Member) *modules.Change {
	return &modules.Change{
		Summary:  fmt.Sprintf("%s leads; %s takes over", m.me.Name, nameOf(successor)),
		Deadline: transferDeadline,
		Apply:    func(ctx context.Context, h modules.Host) error { return m.transferTo(ctx, h, successor) },
	}
}

// successor returns the healthy voter that has applied most of the log.
func (c *cluster) successor(leader uint64) (successor api.Member, ok bool) {
	for _, l := range c.healthyVoters() {
		if l.ID != leader && (!ok || c.status[l.ID].Applied > c.status[successor.ID].Applied) {
			successor, ok = l, true
		}
	}
	return successor, ok
}

func (m *member) transferTo(ctx context.Context, h modules.Host, successor api.Member) error {
	if err := m.here(h.Send).TransferLeadership(ctx, successor.ID); err != nil {
		return fmt.Errorf("hand leadership to %s: %w", nameOf(successor), err)
	}
	for {
		s, err := m.here(h.Get).Status(ctx)
		if err == nil && s.Leader != 0 && !s.Leads() {
			return nil
		}
		if err := modules.Pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("%s still leads: %w", m.me.Name, err)
		}
	}
}

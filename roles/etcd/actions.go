package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/expiredca"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// settleTimeout is how long an action waits for a member to become healthy again.
const settleTimeout = 2 * time.Minute

// Actions returns the common service actions and etcd's own. "check" compares etcd's members with the inventory.
// "replace" adds or re-adds one member at a time. "removable", "remove" and "leave" take a host out of the cluster.
// "strike" kills the leader in a drill.
func (r *Role) Actions() []runner.Action {
	common := service.Actions(r.serviceFor)
	status := slices.IndexFunc(common, func(a runner.Action) bool { return a.Name == runner.ActionStatus })
	common[status].Show = r.showStatus
	common = observe.WithStatus(common, r.observeQuorum)
	return append(slices.Concat(common, r.recoveryActions(), r.rebuildActions()), r.rereadAction(), r.trustAction(),
		r.requireTLSAction(),
		runner.Action{Name: "restart-expired", Do: r.restartExpired},
		runner.Action{Name: "check", Unanimous: true, Do: r.checkMembers},
		runner.Action{Name: "replace", OneByOne: true, Due: r.replaceDue, Gate: r.gateQuorum, Settle: settleTimeout,
			Do: r.replaceMember},
		runner.Action{Name: "removable", Takes: naming.Departs(), Unanimous: true, Do: r.checkRemoval},
		runner.Action{Name: "remove", Takes: naming.Departs(), OneByOne: true, Once: true, Due: r.removeDue,
			Gate: r.removeGate, Do: r.removeMember},
		runner.Action{Name: "leave", Takes: naming.Departs(), Unanimous: true, Do: r.leaveCluster},
		r.strikeAction(), r.startableAction(), runner.Action{Name: audit.Action, Show: r.auditTLS},
		runner.Action{Name: "stop-follower", Do: r.stopFollower},
		runner.Action{Name: regionstate.Refound, Do: r.recoverQuorum},
	)
}

// rereadAction returns the action that restarts etcd in rotate-ca.yml. The restart happens even with --no-restart: a
// member that has not loaded the new CA would reject the other members after the rotation's next step.
func (r *Role) rereadAction() runner.Action {
	actions := service.Actions(r.serviceFor)
	action := actions[slices.IndexFunc(actions, func(a runner.Action) bool { return a.Restarts })]
	action.Name, action.Restarts = "reread", false
	due := action.Due
	action.Due = func(ctx context.Context, o *runner.Observer) (string, error) {
		// In check mode, restart-expired has not made the members accept connections again.
		if _, isCheck := checkmode.Now(o.Reader); isCheck && expiredca.IsIn(ctx, o.Reader, pki.AuthorityPath) {
			return "", nil
		}
		return due(ctx, o)
	}
	return action
}

func (r *Role) serviceFor(v *runner.View) service.Service { return newMember(r, v).serviceSpec() }

func (m *member) serviceSpec() service.Service {
	read := []string{configPath}
	if m.usesTLS() { // etcd reloads its own certificate, but not the CA file
		read = append(read, pki.AuthorityPath)
	}
	return service.Service{
		Title: "etcd", Packages: aptPackages(),
		Unit:   modules.Service{Name: unit, Restart: read, NoBlock: true},
		DropIn: fmt.Sprintf(dropInText, m.data, m.walDir(), m.startPermitPath(), configPath), Shield: m.unitHardening(),
		Present: m.hasData, Version: m.runningVersion, Suits: m.refuseCandidate,
		Facts: m.statusFacts, Well: m.gateAllHealthy, Rank: m.restartRank, Restart: m.restartMember,
		Causes: m.findCauses, Files: []string{configPath},
		Fault: runner.Finding{
			Code: fault.EtcdUnhealthy, Layer: runner.LayerEtcd, Settles: electionTime, Hosts: runner.Names(m.view.Group(Name)),
		},
	}
}

// restartRank orders the restarts so that the leader is last. Leadership then moves only once, to a member that has
// already been restarted.
func (m *member) restartRank(ctx context.Context, o *runner.Observer) (int, error) {
	s, err := m.localClient(o.Get).Status(ctx)
	if err != nil {
		return 0, fmt.Errorf("cannot check whether %s is the etcd leader: %w", m.me.Name, err)
	}
	if s.Leads() {
		return 1, nil
	}
	return 0, nil
}

func (m *member) runningVersion(ctx context.Context, r modules.Reader) (string, error) {
	s, err := m.localClient(r.Get).Status(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot determine the version of the running etcd: %w", err)
	}
	return s.Version, nil
}

// restartMember restarts etcd. If the member is the leader, it transfers leadership first.
func (m *member) restartMember(ctx context.Context, t *runner.Target, unit modules.Restart) error {
	c, err := m.inspectCluster(ctx, t.Get)
	if err != nil {
		return err
	}
	if err := m.refuseInstalled(ctx, t, c); err != nil {
		return err
	}
	return t.Ensure(ctx, m.transferLeadership(), unit, m.untilServing("etcd is back", settleTimeout))
}

// statusFacts reports the member's role and the size of its database.
func (m *member) statusFacts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	s, err := m.localClient(o.Get).Status(ctx)
	if err != nil {
		return nil, err
	}
	role := "follower"
	if s.Leads() {
		role = "leader"
	}
	var status runner.Status
	status.Add("role", role)
	status.AddValues("data", fmt.Sprintf("%.1f of %.0f MB", float64(s.Size)/1e6, float64(m.quotaBytes())/1e6),
		runner.Values{Figures: values.Figures{"size_bytes": s.Size, "quota_bytes": m.quotaBytes()}})
	return status.Facts, nil
}

// strikeAction kills the etcd leader for `pgrun drill --kill etcd`.
func (r *Role) strikeAction() runner.Action {
	return runner.Action{
		Name: platform.ActionStrike, Takes: drillkit.DrillVariables(),
		Due: func(ctx context.Context, o *runner.Observer) (string, error) {
			if drillkit.Killed(o) != drillkit.Etcd {
				return "", nil
			}
			s, err := newMember(r, o.View).localClient(o.Get).Status(ctx)
			if err != nil || !s.Leads() {
				return "", err
			}
			return "it is the etcd leader", nil
		},
		Do: func(ctx context.Context, t *runner.Target) error {
			away := time.Duration(0)
			if len(t.Group(Name)) > 2 { // otherwise the others have no quorum
				away = drillkit.Absence
			}
			return t.Ensure(ctx, drillkit.Crash("etcd", unit, away))
		},
	}
}

const transferTimeout = 30 * time.Second

// transferLeadership makes another member the leader. If the leader simply stopped, the cluster would have none until
// the next election, and every lease would restart with its full TTL, including that of Patroni's leader key.
func (m *member) transferLeadership() modules.Module {
	return modules.Func{Name: "transfer etcd leadership",
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			s, err := m.localClient(r.Get).Status(ctx)
			if err != nil {
				return nil, err
			}
			if !s.Leads() {
				return nil, nil
			}
			c, err := m.inspectCluster(ctx, r.Get)
			if err != nil {
				return nil, err
			}
			successor, ok := c.pickSuccessor(s.MemberID, m.findPrimaryHost(ctx, r))
			if !ok {
				if len(c.voters()) == 1 {
					return nil, nil // single-member cluster
				}
				return nil, errors.New("no other member is healthy")
			}
			return m.transferChange(successor), nil
		}}
}

func (m *member) transferChange(successor api.Member) *modules.Change {
	return &modules.Change{
		Label:    modules.Verb("transfer").Of("etcd leadership from " + m.me.Name + " to " + nameOf(successor)),
		Summary:  fmt.Sprintf("%s is the leader; %s takes over", m.me.Name, nameOf(successor)),
		Deadline: transferTimeout,
		Apply:    func(ctx context.Context, h modules.Host) error { return m.transferTo(ctx, h, successor) },
	}
}

// findPrimaryHost returns the host of PostgreSQL's leader if it is a member of etcd and responds at once, or else "".
func (m *member) findPrimaryHost(ctx context.Context, r modules.Reader) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for p := range m.view.Each("postgres") {
		if !p.In(Name) {
			continue
		}
		if node, err := rest.Of(p).Node(ctx, r); err == nil && node.HoldsLock() {
			return p.Name
		}
	}
	return ""
}

// pickSuccessor returns the healthy voter with the highest applied index. It takes the member on the host of
// PostgreSQL's leader only if there is no other: the loss of that host would delay the failover by an election.
func (c *cluster) pickSuccessor(leader uint64, primaryHost string) (successor api.Member, ok bool) {
	for _, l := range c.healthyVoters() {
		if l.ID == leader || ok && l.Name == primaryHost {
			continue
		}
		if !ok || successor.Name == primaryHost || c.status[l.ID].Applied > c.status[successor.ID].Applied {
			successor, ok = l, true
		}
	}
	return successor, ok
}

// transferTo returns when etcd has made the successor its leader. It does not check where the leadership is afterwards,
// since it may move at any time. If it has come back by the stop, the unit transfers it again.
func (m *member) transferTo(ctx context.Context, h modules.Host, successor api.Member) error {
	failure := m.localClient(h.Send).TransferLeadership(ctx, successor.ID)
	if failure == nil {
		return nil
	}
	if s, err := m.localClient(h.Get).Status(ctx); err == nil && s.Leader != 0 && !s.Leads() {
		return nil // somebody else has moved it
	}
	return fmt.Errorf("cannot transfer leadership to %s: %w", nameOf(successor), failure)
}

// auditTLS reports whether the running member uses TLS.
func (r *Role) auditTLS(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	m := newMember(r, o.View)
	if _, err := m.localClient(o.Get).Status(ctx); err != nil {
		return runner.Status{}, err
	}
	plain, err := m.readPlainPorts(ctx, o)
	scheme := m.me.Client.Scheme
	if plain.forClients {
		scheme = "http"
	}
	return audit.Report(audit.Judge("etcd-tls", scheme == "https", "it responds over %s", scheme)), err
}

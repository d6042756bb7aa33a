package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/runner"
)

// recovery is what a member with data has decided in the check of recover-quorum.yml. The decision cannot wait for the
// step that acts on it: once the source stops its etcd, the next member would take itself for the most current one.
type recovery struct {
	source   string // the member for force-new-cluster; "" if etcd has a quorum
	unlisted []lostquorum.Member
}

// recoveryActions returns etcd's actions of recover-quorum.yml.
func (r *Role) recoveryActions() []runner.Action {
	return []runner.Action{
		{Name: lostquorum.Check, Unanimous: true, Do: r.checkRecovery},
		{Name: lostquorum.Force, Unanimous: true, Takes: []runner.Variable{runner.Consent()}, Alike: r.reportSource,
			Do: r.forceSource},
		{Name: lostquorum.SetAside, Do: r.setAsideRemoved},
		{Name: lostquorum.Rejoin, OneByOne: true, Due: r.rejoinDue, Do: func(ctx context.Context, t *runner.Target) error {
			return newSurvivor(r, t.Observer).becomeVoter(ctx, t)
		}},
		{Name: lostquorum.Close, Do: r.closeRecovery},
	}
}

func (r *Role) closeRecovery(ctx context.Context, t *runner.Target) error {
	hasData, err := newMember(r, t.View).hasData(ctx, t)
	if err != nil {
		return err
	}
	if !hasData {
		t.EndRun()
	}
	return nil
}

// newSurvivor is like newMember, but leaves out the members that the run cannot reach.
func newSurvivor(r *Role, o *runner.Observer) *member {
	m, gone := newMember(r, o.View), o.Unreached(o.Group(Name))
	m.members = slices.DeleteFunc(m.members, func(other founding.Member) bool { return slices.Contains(gone, other.Name) })
	return m
}

func (r *Role) checkRecovery(ctx context.Context, t *runner.Target) error {
	m := newSurvivor(r, t.Observer)
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	hasData, err := m.hasData(ctx, t)
	if err != nil {
		return err
	}
	if !hasData { // site.yml adds an empty host
		return lostquorum.RefuseVisible(ctx, t.Observer)
	}
	now, _ := checkmode.Now(t.Reader) // check mode's reader does not retry a slow service
	if m.hasQuorum(ctx, now, 0) {
		r.recovery = &recovery{}
		return lostquorum.RefuseVisible(ctx, t.Observer)
	}
	id, listed, err := api.PeerMembers(ctx, now.Get, m.me.Peer)
	if err != nil {
		return runner.Refusing("etcd on %s has data, but does not respond", m.me.Name).
			Because("%v. This member may restore the quorum, or have the most current data", err).
			Next("run `sudo systemctl restart --no-block etcd` on %s", m.me.Name).
			Next("run %s", lostquorum.Command(t.View)).
			Next("or, if it cannot start, stop it and move %s away first", m.data).
			Next("or, if no member of etcd can start, run %s", rebuildstate.Command())
	}
	r.recovery = &recovery{unlisted: m.findUnlisted(listed)}
	if err := lostquorum.RefuseVisible(ctx, t.Observer, r.recovery.unlisted...); err != nil {
		return err
	}
	voters := (&cluster{listed: listed}).voters()
	survivors, err := m.surveySurvivors(ctx, now, id, voters)
	if err != nil {
		return err
	}
	if len(survivors) > len(voters)/2 && m.hasQuorum(ctx, now, maxElectionTime) {
		return nil
	}
	r.recovery.source, err = chooseSource(survivors, len(voters))
	return err
}

// findUnlisted returns the members that are not among m.members.
func (m *member) findUnlisted(listed []api.Member) (unlisted []lostquorum.Member) {
	for _, l := range slices.DeleteFunc(slices.Clone(listed), m.inventoryHas) {
		for _, a := range m.peerAddresses(l) {
			unlisted = append(unlisted,
				lostquorum.Member{Name: nameOf(l), Address: a.Host.Addr(), Ports: lostquorum.Ports(m.view, Name)})
		}
	}
	return unlisted
}

// survivor is a voter that still runs, with the revision of its keys.
type survivor struct {
	name     string
	revision int64
}

// surveySurvivors queries the peer ports, since a member that has started without a quorum serves no clients.
func (m *member) surveySurvivors(ctx context.Context, r modules.Reader, clusterID uint64,
	voters []api.Member) (survivors []survivor, err error) {
	for _, known := range m.members {
		if !slices.ContainsFunc(voters, func(l api.Member) bool { return l.At(known.Peer) }) {
			continue
		}
		id, _, err := api.PeerMembers(ctx, r.Get, known.Peer)
		if err != nil {
			continue // if that host has data, it refuses or reports another source
		}
		if id != clusterID {
			return nil, runner.Refusing("%s and %s have the data of different clusters", m.me.Name, known.Name)
		}
		revision, err := api.PeerRevision(ctx, r.Get, known.Peer)
		if err != nil {
			return nil, fmt.Errorf("cannot read the revision of etcd on %s: %w", known.Name, err)
		}
		survivors = append(survivors, survivor{known.Name, revision})
	}
	return survivors, nil
}

// chooseSource returns the first of the survivors with the highest revision.
func chooseSource(survivors []survivor, voters int) (string, error) {
	switch {
	case len(survivors) == 0:
		return "", runner.Refusing("etcd has no quorum, and no voting member is left for force-new-cluster")
	case len(survivors) > voters/2:
		return "", runner.Refusing("etcd has no quorum, although %d of its %d members run", len(survivors), voters).
			Because("they are a majority, so force-new-cluster is not the remedy").Next("see `pgrun status`")
	}
	best := survivors[0]
	for _, s := range survivors {
		if s.revision > best.revision {
			best = s
		}
	}
	return best.name, nil
}

// reportSource lets the controller refuse survivors that cannot reach each other. Each would force its own cluster.
func (r *Role) reportSource(context.Context, *runner.Observer) (map[string]string, error) {
	const what = "the member for force-new-cluster (the survivors must reach each other)"
	switch {
	case r.recovery == nil:
		return nil, nil
	case r.recovery.source == "":
		return map[string]string{what: "none is needed"}, nil
	}
	return map[string]string{what: r.recovery.source}, nil
}

func (r *Role) forceSource(ctx context.Context, t *runner.Target) error {
	if r.recovery == nil || r.recovery.source != t.Host.Name {
		return nil
	}
	if err := lostquorum.RefuseVisible(ctx, t.Observer, r.recovery.unlisted...); err != nil {
		return err
	}
	t.Plan(0, "etcd is restarted with force-new-cluster, which removes all other members; those that survive rejoin")
	if len(lostquorum.Reached(t.Observer, "postgres")) == 0 {
		t.Warn("no database host has survived, so the data must come from a backup: see docs/restores.md#disaster-recovery")
	}
	return newSurvivor(r, t.Observer).forceQuorum(ctx, t, 0)
}

// setAsideRemoved stops a member that force-new-cluster has removed, and renames its data, so that it can rejoin.
func (r *Role) setAsideRemoved(ctx context.Context, t *runner.Target) error {
	m := newSurvivor(r, t.Observer)
	if r.recovery == nil || r.recovery.source == m.me.Name || t.Check && r.recovery.source != "" {
		return nil
	}
	if servesReads(ctx, m.localClient(t.Get)) {
		return nil
	}
	own, err := m.readWALIdentity(ctx, t)
	if err != nil {
		return fmt.Errorf("cannot identify the data in %s: %w", m.data, err)
	}
	if !m.isRemoved(ctx, t, own) {
		return nil
	}
	rename := setAsideArgv(m.data, own.member)
	return t.Ensure(ctx, modules.Always("set etcd's data aside", modules.Change{
		Label:   modules.Verb("move").Of("etcd's data to " + rename[len(rename)-1]).Because("its member was removed"),
		Summary: "its member was removed; the data stays in " + rename[len(rename)-1], Deadline: settleTimeout,
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := h.Job(ctx, unit, "stop"); err != nil {
				return err
			}
			_, err := h.Exec(ctx, modules.Command{Argv: rename, User: "etcd"})
			return err
		},
	}))
}

// setAsideArgv returns the command that renames a member's data within its directory, which may be a mount point.
func setAsideArgv(data string, id uint64) []string {
	return []string{"mv", "-T", data + "/member", data + "/member.removed-" + api.Hex(id)}
}

// isRemoved reports whether a member of the same cluster has a quorum, and does not list the given one.
func (m *member) isRemoved(ctx context.Context, r modules.Reader, own identity) bool {
	return slices.ContainsFunc(m.otherMembers(), func(other founding.Member) bool {
		etcd := api.New(r.Get, other.Client)
		if !servesReads(ctx, etcd) {
			return false
		}
		id, listed, err := etcd.Members(ctx)
		if err != nil {
			return false
		}
		return id == own.cluster && !slices.ContainsFunc(listed, func(l api.Member) bool { return l.ID == own.member })
	})
}

// rejoinDue is replaceDue for former members only: a new host needs the other roles of site.yml first.
func (r *Role) rejoinDue(ctx context.Context, o *runner.Observer) (string, error) {
	record, err := founding.ReadRecord(ctx, o, o.Cluster)
	if err != nil {
		return "", err
	}
	if record.ClusterID == "" {
		return "", nil
	}
	return r.replaceDue(ctx, o)
}

// absentVoters names the voters that do not respond in a cluster without a quorum.
type absentVoters struct {
	lost    []string // the run cannot reach their hosts, or the inventory does not have them
	stopped []string // their hosts take part in the run
	total   int      // of all voters
}

// findAbsentVoters returns no voters if a member has a quorum, or if none responds.
func (m *member) findAbsentVoters(o *runner.Observer, evidence map[string]founding.Evidence) (absent absentVoters) {
	voters := (&cluster{listed: mergeMemberLists(evidence)}).voters()
	isHealthy := func(known founding.Member) bool { return evidence[known.Name].Condition == founding.Healthy }
	if slices.ContainsFunc(m.members, isHealthy) || !slices.ContainsFunc(voters, api.Member.Started) {
		return absent
	}
	absent.total = len(voters)
	for _, l := range voters {
		i := slices.IndexFunc(m.members, func(known founding.Member) bool { return l.At(known.Peer) })
		switch {
		case i < 0:
			absent.lost = append(absent.lost, nameOf(l))
		case evidence[m.members[i].Name].ClusterID != "":
		case slices.Contains(o.Failed, m.members[i].Name):
			absent.lost = append(absent.lost, nameOf(l))
		default:
			absent.stopped = append(absent.stopped, m.members[i].Name)
		}
	}
	slices.Sort(absent.lost)
	slices.Sort(absent.stopped)
	return absent
}

// preventsQuorum reports whether too few voters are left without the named ones.
func (a absentVoters) preventsQuorum(names ...[]string) bool {
	return a.total > 0 && a.total-len(slices.Concat(names...)) <= a.total/2
}

// refuse returns the refusal of a run that needs a quorum.
func (a absentVoters) refuse(v *runner.View) error {
	refusal := runner.Refusing("etcd has no quorum").
		Because("of its %d members, these are missing: %s. Without a majority, no member can be added or removed, "+
			"and no replica can take over", a.total, strings.Join(slices.Concat(a.lost, a.stopped), ", "))
	if a.preventsQuorum(a.lost) {
		return refusal.Next("if they are lost for good, run %s", lostquorum.Command(v)).
			Next("or start them again, and have them in the inventory")
	}
	for _, name := range a.stopped {
		refusal = refusal.Next("run `sudo systemctl start --no-block etcd` on %s", name)
	}
	return refusal.Next("or, if their data is lost for good, run %s", lostquorum.Command(v))
}

package etcd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// members is the action that refuses a run before it changes anything, where etcd's
// list of members contradicts the inventory, or where this host belongs to a cluster
// of another name, or to one whose members speak with each other in another way.
func (r *Role) members(ctx context.Context, t *runner.Target) error {
	if !t.Host.In(Name) {
		return nil
	}
	m := newMember(r, t.View)
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	var listed []api.Member
	known, err := api.Known(ctx, t, "members of etcd", unit, func(ctx context.Context, now modules.Reader) (err error) {
		listed, err = m.list(ctx, now.Get)
		return err
	})
	if err != nil || !known {
		return err
	}
	return m.refuseExtraMembers(listed, t.Given[naming.Departing])
}

// list returns the list that a quorum agrees on, or else what single members know.
func (m *member) list(ctx context.Context, get api.Sender) ([]api.Member, error) {
	etcd := m.etcd(get)
	etcd.Deadline = api.ShortDeadline
	_, listed, err := etcd.Members(ctx)
	if err == nil {
		return listed, nil
	}
	if listed = listedBy(founding.Gather(ctx, get, m.view.Cluster, m.members)); len(listed) > 0 {
		return listed, nil
	}
	return nil, err
}

// listedBy returns all members that are on the list of at least one member.
func listedBy(evidence map[string]founding.Evidence) []api.Member {
	var all []api.Member
	for _, name := range slices.Sorted(maps.Keys(evidence)) {
		for _, l := range evidence[name].Listed {
			if !slices.ContainsFunc(all, func(known api.Member) bool { return known.ID == l.ID }) {
				all = append(all, l)
			}
		}
	}
	return all
}

// refuseExtraMembersOnceKnown is for the moment when etcd runs. A list that cannot be
// read then is an error, since it may have extra members.
func (m *member) refuseExtraMembersOnceKnown(ctx context.Context, t *runner.Target) error {
	var listed []api.Member
	known, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) (err error) {
		listed, err = m.list(ctx, t.Get)
		return err
	})
	if err != nil || !known {
		return err
	}
	return m.refuseExtraMembers(listed, t.Given[naming.Departing])
}

// refuseExtraMembers refuses a list of members that contradicts the inventory. The
// member that is being removed may be on it.
func (m *member) refuseExtraMembers(listed []api.Member, departing string) error {
	var refusals []*runner.Refusal
	for _, l := range listed {
		if departing != "" && m.is(l, departing) || m.terminated(l) {
			continue
		}
		if r := m.contradicts(l, len(listed) == 1); r != nil {
			refusals = append(refusals, r)
		}
	}
	if len(refusals) == 0 {
		return nil
	}
	slices.SortFunc(refusals, func(a, b *runner.Refusal) int { return strings.Compare(a.Error(), b.Error()) })
	all := refusals[0]
	for _, r := range refusals[1:] {
		all.What = fmt.Errorf("%w; %w", all.What, r.What)
		if !strings.Contains(all.Why, r.Why) {
			all.Why += "; " + r.Why
		}
		known := func(step string) bool { return slices.Contains(all.Steps, step) }
		all.Steps = append(all.Steps, slices.DeleteFunc(r.Steps, known)...)
	}
	return fmt.Errorf("etcd: %w", all)
}

// contradicts says how a member contradicts the inventory, nil if it does not. A host
// at a new address, or with a member that has never started, is no contradiction: its
// own run deals with that.
func (m *member) contradicts(l api.Member, alone bool) *runner.Refusal {
	for _, known := range m.members {
		if !l.At(known.Peer) || l.Name == "" || l.Name == known.Name {
			continue
		}
		return runner.Refusing("the member at %s is %s, and the inventory calls the host there %s",
			known.Peer, nameOf(l), known.Name).
			Because("two hosts have swapped their addresses, or one was renamed").
			Next("give each host in the inventory its old address or its old name")
	}
	if m.inventoryHas(l) || alone ||
		slices.ContainsFunc(m.members, func(known founding.Member) bool { return known.Name == l.Name }) {
		return nil
	}
	removal := naming.Removal(handle(l))
	if slices.ContainsFunc(m.view.Peers(), func(p runner.Peer) bool { return p.Name == l.Name }) {
		removal = "`pgrun remove-node.yml -t etcd -e host=" + handle(l) + "` and then `systemctl disable --now etcd` on " +
			"it, which leaves its PostgreSQL alone"
	}
	return runner.Refusing("%s (%s) is a member, and the inventory does not have it in the group etcd",
		nameOf(l), shownURLs(l)).
		Because("it counts for the quorum").
		Next("bring %s back into the inventory", nameOf(l)).Next("or take it out of the cluster: %s", removal)
}

// handle returns what an operator calls a member in a command: its name, or its
// address if it has never started, or its ID if it has neither.
func handle(l api.Member) string {
	if l.Name != "" {
		return naming.Handle(l.Name)
	}
	if known := addresses(l.PeerURLs); len(known) > 0 {
		return known[0].Host.Addr().String()
	}
	return api.Hex(l.ID)
}

// shownURLs returns a member's peer URLs for a message. A member can register any
// text, and any number of them.
func shownURLs(l api.Member) string {
	var list []string
	for _, address := range l.PeerURLs[:min(len(l.PeerURLs), 5)] {
		if _, err := runner.ParseAddress(address); err != nil {
			address = naming.Shown(address)
		}
		list = append(list, address)
	}
	return strings.Join(list, ", ")
}

// is reports whether an operator means this member by a name or an address.
func (m *member) is(l api.Member, host string) bool {
	if l.Name == host || handle(l) == host {
		return true
	}
	return slices.ContainsFunc(addresses(l.PeerURLs),
		func(a runner.Address) bool { return a.Host.Addr().String() == host }) ||
		slices.ContainsFunc(m.members, func(known founding.Member) bool { return known.Name == host && l.At(known.Peer) })
}

// refuseMoved refuses another address while etcd runs at the old one, before anything is
// changed: etcd reads its certificate again by itself, and one for the new address would
// shut it out.
func (m *member) refuseMoved(ctx context.Context, r modules.Reader) error {
	c, err := readConfigured(ctx, r)
	if err != nil {
		return err
	}
	if data, err := m.hasData(ctx, r); err != nil || !data {
		return err
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return err
	}
	id, _ := m.identity(ctx, r) // without it the advice says where to find the ID
	return c.elsewhere(m.me, runs(u), id.member, m.move)
}

// mover adds to a refusal all steps that take this host to the address of the inventory. id is its
// member's, 0 if that is not known.
type mover func(moved *runner.Refusal, id uint64) error

func (m *member) move(moved *runner.Refusal, id uint64) error {
	name, note := api.Hex(id), ""
	if id == 0 {
		name, note = "ID", " (`member list` shows the ID)"
	}
	update := fmt.Sprintf("`%s member update %s --peer-urls=%s`%s", api.Ctl(m.me.Client), name, m.me.Peer, note)
	where := "another member"
	if len(m.others()) == 0 {
		where = m.me.Name
	}
	stop := "`systemctl stop etcd` on " + m.me.Name
	if m.view.Host.In("postgres") { // Patroni's check would refuse next
		stop = "`systemctl stop patroni etcd` on " + m.me.Name + " (if it leads, a replica takes over)"
	}
	return moved.Next("put the old address back").
		Next("or, one host after the other, run %s as root on %s, then %s, and pgrun again", update, where, stop)
}

// elsewhere refuses an etcd that runs at another address than the inventory has.
func (c configured) elsewhere(me founding.Member, runs bool, id uint64, move mover) error {
	if !runs || c.ClientURL == "" || c.ClientURL == me.Client.String() {
		return nil
	}
	if known, err := runner.ParseAddress(c.ClientURL); err == nil && known.Host.Addr() == me.Client.Host.Addr() &&
		known.Port() != me.Client.Port() {
		return runner.Refusing("etcd: it runs on %s with the client port %d, and the inventory says %d",
			me.Name, known.Port(), me.Client.Port()).
			Because("the members of a cluster that runs keep their port").Next("write etcd.client_port: %d", known.Port())
	}
	return move(runner.Refusing("etcd: it runs on %s with the client address %s, and the inventory says %s",
		me.Name, c.ClientURL, me.Client), id)
}

// refuseOtherTransport refuses to switch a member with data between plain text and TLS.
// Members that speak differently do not understand each other, so one after the other
// would leave the quorum, and Patroni its leader.
func (m *member) refuseOtherTransport(ctx context.Context, r modules.Reader) error {
	c, err := readConfigured(ctx, r)
	if err != nil || c.ClientURL == "" || strings.HasPrefix(c.ClientURL, m.me.Client.Scheme+":") {
		return err
	}
	if data, err := hasData(ctx, r, c.DataDir); err != nil || !data {
		return err
	}
	const why = "a cluster that exists cannot change this, since its members would lose each other"
	if m.secured() {
		return runner.Refusing("etcd of %s speaks plain text (%s), with data in %s, and pki.members is true",
			m.me.Name, configPath, c.DataDir).
			Because(why).
			Next("leave pki.members out. A new cluster has TLS between its members from the beginning")
	}
	return runner.Refusing("etcd of %s speaks TLS with the other members (%s), with data in %s, "+
		"and pki.members is not true", m.me.Name, configPath, c.DataDir).
		Because(why).
		Next("write members: true into the section pki again, with its authority")
}

// refuseNewAuthority refuses certificates that the running members would not believe:
// they read the list of authorities only when they start.
func (m *member) refuseNewAuthority(ctx context.Context, r modules.Reader) error {
	if !m.secured() {
		return nil
	}
	if data, err := m.hasData(ctx, r); err != nil || !data {
		return err
	}
	differ, known, err := runner.Section[*pki.Role](m.view).Replaced(ctx, m.view, r)
	if err != nil || !differ {
		return err
	}
	if !known {
		return runner.Refusing("etcd of %s does not know the authority that comes first in pki.ca_certificate", m.me.Name).
			Because("with its certificates the members would lose each other").
			Next("have pki.ca_certificate and pki.ca_key name the authority that it knows (%s), "+
				"and rotate-ca.yml replace that", pki.AuthorityPath).
			Next("or, if %s was down while all others took the new one, stop etcd there, move its etcd data away (%s) "+
				"and run site.yml on all hosts, which adds it again", m.me.Name, m.data)
	}
	_, stale, err := m.service().Running().Stale(ctx, r)
	if err == nil && slices.Contains(stale, pki.AuthorityPath) {
		err = runner.Refusing("etcd of %s has not restarted since pki.ca_certificate changed, and it changes again",
			m.me.Name).
			Because("the members may lose each other").
			Next("run `pgrun restart.yml` before")
	}
	return err
}

// refuseOtherCluster refuses what would take this member out of its cluster.
func (m *member) refuseOtherCluster(ctx context.Context, r modules.Reader) error {
	for _, refuse := range []func(context.Context, modules.Reader) error{m.refuseOtherName, m.refuseOtherTransport,
		m.refuseMoved, m.refuseNewAuthority} {
		if err := refuse(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

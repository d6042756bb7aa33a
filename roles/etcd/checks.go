package etcd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// checkMembers implements the "check" action. It fails the run before any change if etcd's member list contradicts the
// inventory, or if this host's etcd was set up with a different cluster name or transport (TLS or plain text).
func (r *Role) checkMembers(ctx context.Context, t *runner.Target) error {
	if !t.Host.In(Name) {
		return nil
	}
	m := newMember(r, t.View)
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	if err := refuseNewHost(ctx, t.Observer); err != nil {
		return err
	}
	var listed []api.Member
	known, err := api.Known(ctx, t, "members of etcd", unit, func(ctx context.Context, now modules.Reader) (err error) {
		listed, err = m.listMembers(ctx, now.Get)
		return err
	})
	if err != nil || !known {
		return err
	}
	if err := m.refuseMemberList(ctx, t, listed); err != nil {
		return err
	}
	return m.refuseJoiningPlain(ctx, t, listed)
}

// refuseMemberList fails if the member list contradicts the inventory, or if too many members are lost for a quorum.
func (m *member) refuseMemberList(ctx context.Context, t *runner.Target, listed []api.Member) error {
	conflict := m.refuseExtraMembers(listed, removevars.Departing(t.Observer))
	if conflict == nil && len(t.Failed) == 0 && !slices.ContainsFunc(listed, m.inventoryLacks) {
		return nil
	}
	// The advice for a conflict needs a quorum. Without a conflict, the run goes on to start the stopped members.
	absent := m.findAbsentVoters(t.Observer, founding.Gather(ctx, t.Get, t.Cluster, m.members))
	isStuck := absent.preventsQuorum(absent.lost) || conflict != nil && absent.preventsQuorum(absent.lost, absent.stopped)
	if isStuck && !newSurvivor(m.Role, t.Observer).hasQuorum(ctx, t, 0) {
		return absent.refuse(t.View)
	}
	return conflict
}

func (m *member) inventoryLacks(l api.Member) bool { return !m.inventoryHas(l) }

// listMembers returns the member list that a quorum agrees on. Without a quorum, it merges the lists of the individual
// members.
func (m *member) listMembers(ctx context.Context, get api.Sender) ([]api.Member, error) {
	etcd := m.clusterClient(get)
	etcd.Deadline = api.ShortDeadline
	_, listed, err := etcd.Members(ctx)
	if err == nil {
		return listed, nil
	}
	if listed = mergeMemberLists(founding.Gather(ctx, get, m.view.Cluster, m.members)); len(listed) > 0 {
		return listed, nil
	}
	return nil, err
}

// mergeMemberLists returns every member that at least one member lists.
func mergeMemberLists(evidence map[string]founding.Evidence) []api.Member {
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

// refuseExtraMembersOnceKnown fails if etcd's member list contradicts the inventory or cannot be read. Call it only
// after etcd has started.
func (m *member) refuseExtraMembersOnceKnown(ctx context.Context, t *runner.Target) error {
	var listed []api.Member
	known, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) (err error) {
		listed, err = m.listMembers(ctx, t.Get)
		return err
	})
	if err != nil || !known {
		return err
	}
	return m.refuseExtraMembers(listed, removevars.Departing(t.Observer))
}

// refuseExtraMembers fails if the member list contradicts the inventory. It ignores the departing member, which is
// about to be removed.
func (m *member) refuseExtraMembers(listed []api.Member, departing string) error {
	var refusals []*advice.Problem
	for _, l := range listed {
		if departing != "" && m.matchesHost(l, departing) || m.isTerminated(l) {
			continue
		}
		if r := m.inventoryConflict(l, len(listed) == 1); r != nil {
			refusals = append(refusals, r)
		}
	}
	if len(refusals) == 0 {
		return nil
	}
	slices.SortFunc(refusals, func(a, b *advice.Problem) int { return strings.Compare(a.Error(), b.Error()) })
	all := refusals[0]
	for _, r := range refusals[1:] {
		all = all.Advise(r.Steps...)
		all.What = advice.Format("%s; %s", all.What, r.What)
		if !strings.Contains(all.Why.String(), r.Why.String()) {
			all.Why = advice.Format("%s; %s", all.Why, r.Why)
		}
	}
	return fmt.Errorf("etcd: %w", all)
}

// inventoryConflict returns a refusal if a member contradicts the inventory, or nil. A host that has a new address, or
// whose member has never started, is not a conflict: pgrun handles both cases when it runs on that host.
func (m *member) inventoryConflict(l api.Member, alone bool) *advice.Problem {
	for _, known := range m.members {
		if !l.At(known.Peer) || l.Name == "" || l.Name == known.Name {
			continue
		}
		return m.refuseRenamed(l, known, alone)
	}
	if m.inventoryHas(l) || alone ||
		slices.ContainsFunc(m.members, func(known founding.Member) bool { return known.Name == l.Name }) {
		return nil
	}
	refusal := runner.Refusing("%s (%s) is a member, but the inventory does not have it in the group etcd",
		nameOf(l), formatPeerURLs(l)).
		Because("it counts toward the quorum").Next("bring %s back into the inventory", nameOf(l))
	if slices.ContainsFunc(m.view.Peers(), func(p runner.Peer) bool { return p.Name == l.Name }) {
		return refusal.Next("or, to take it out of etcd and keep its PostgreSQL running, "+
			"run `pgrun remove-node.yml -t etcd -e host=%s`", l.Handle()).
			Next("then run `sudo systemctl disable --now etcd` on %s", l.Name)
	}
	return refusal.Next("or take it out of the cluster: %s", naming.Removal(l.Handle()))
}

// refuseRenamed returns the refusal for a host that has the address of a member with another name.
func (m *member) refuseRenamed(l api.Member, host founding.Member, alone bool) *advice.Problem {
	refusal := runner.Refusing("the member at %s is %s, but the inventory gives that address to host %s",
		host.Peer, nameOf(l), host.Name).
		Because("two hosts have swapped their addresses, or one was renamed").
		Next("give each host in the inventory its old address or its old name")
	if alone || m.view.Has(Name, l.Name) {
		return refusal
	}
	published, _ := api.PublishedBy(m.view.Group(Name)[m.view.Place(Name, host.Name)])
	return refusal.Next("to rename %s after that, run %s", nameOf(l), naming.Removal(l.Handle())).
		Next("run `sudo %s` on %s", strings.Join(setAsideArgv(published.DataDir, l.ID), " "), nameOf(l)).
		Next("name it %s in the inventory, and run `pgrun site.yml`", host.Name)
}

// formatPeerURLs formats a member's peer URLs for a message. The URLs are untrusted: a member can register any number
// of arbitrary strings.
func formatPeerURLs(l api.Member) string {
	var list []string
	for _, address := range l.PeerURLs[:min(len(l.PeerURLs), 5)] {
		if _, err := runner.ParseAddress(address); err != nil {
			address = naming.Shown(address)
		}
		list = append(list, address)
	}
	return strings.Join(list, ", ")
}

// matchesHost reports whether host, a name or address given by the operator, refers to the member l.
func (m *member) matchesHost(l api.Member, host string) bool {
	return l.IsCalled(host) ||
		slices.ContainsFunc(m.members, func(known founding.Member) bool { return known.Name == host && l.At(known.Peer) })
}

// refuseMoved rejects a new address while etcd still runs at the old one. This check must come before any change: etcd
// reloads its certificate automatically, and a certificate for the new address would cut the member off from the
// cluster.
func (m *member) refuseMoved(ctx context.Context, r modules.Reader) error {
	c, err := readHostConfig(ctx, r)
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
	id, _ := m.readWALIdentity(ctx, r) // on error, the advice explains where to find the ID
	return c.checkAddress(m.me, isRunning(u), id.member, m.adviseMove)
}

// moveAdvisor extends a refusal with instructions for moving this member to its inventory address. id is the member ID,
// or 0 if unknown.
type moveAdvisor func(moved *advice.Problem, id uint64) error

func (m *member) adviseMove(moved *advice.Problem, id uint64) error {
	name, note := api.Hex(id), ""
	if id == 0 {
		name, note = "ID", " (`member list` shows the ID)"
	}
	update := fmt.Sprintf("%s member update %s --peer-urls=%s", api.Ctl(m.me.Client), name, m.me.Peer)
	where := "another member"
	if len(m.otherMembers()) == 0 {
		where = m.me.Name
	}
	stop := advice.RunOn(m.me.Name, "sudo systemctl stop etcd")
	if m.view.Host.In("postgres") { // otherwise Patroni's check would fail next
		stop = advice.Format("(if the host is the leader, a replica takes over) run `sudo systemctl stop patroni etcd` on %s",
			m.me.Name)
	}
	return moved.Next("restore the old address").
		Next("or, for one host at a time and as root%s, run `%s` on %s", note, update, where).
		Next("then %s", stop).Next("then run pgrun again")
}

// checkAddress fails if etcd runs at an address other than the inventory's.
func (c hostConfig) checkAddress(me founding.Member, runs bool, id uint64, move moveAdvisor) error {
	c.ClientURL, _, _ = strings.Cut(c.ClientURL, ",")
	if !runs || c.ClientURL == "" || api.IsAt(c.ClientURL, me.Client) {
		return nil
	}
	if known, err := runner.ParseAddress(c.ClientURL); err == nil && known.Host.Addr() == me.Client.Host.Addr() &&
		known.Port() != me.Client.Port() {
		return runner.Refusing("the etcd member runs on %s with the client port %d, but the inventory says %d",
			me.Name, known.Port(), me.Client.Port()).
			Because("the port of a running cluster cannot be changed").Next("set etcd.client_port: %d", known.Port())
	}
	return move(runner.Refusing("the etcd member runs on %s with the client address %s, but the inventory says %s",
		me.Name, c.ClientURL, me.Client), id)
}

// refuseOtherTransport refuses to take TLS from a member with data. It could not communicate with the others, so the
// cluster would lose its quorum, and Patroni its leader.
func (m *member) refuseOtherTransport(ctx context.Context, r modules.Reader) error {
	c, err := readHostConfig(ctx, r)
	if err != nil || m.usesTLS() || !strings.Contains(c.ClientURL, "https:") {
		return err
	}
	if data, err := hasData(ctx, r, c.DataDir); err != nil || !data {
		return err
	}
	return runner.Refusing("etcd of %s uses TLS with the other members (%s), with data in %s, but "+
		"pki.members is not true", m.me.Name, configPath, c.DataDir).
		Because("TLS between the members cannot be turned off").
		Next("set pki.members to true again, and configure the CA in the pki section")
}

// refuseNewCA rejects certificates that the running members would not trust: they read the CA file only at startup.
func (m *member) refuseNewCA(ctx context.Context, r modules.Reader) error {
	if !m.usesTLS() {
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
		return runner.Refusing("etcd of %s does not trust the first CA in pki.ca_certificate", m.me.Name).
			Because("with that CA's certificates the members would reject each other").
			Next("if the CA was rotated, update your checkout of the inventory and its secrets").
			Next("or set pki.ca_certificate and pki.ca_key back to the CA that etcd trusts (%s)", pki.AuthorityPath).
			Next("to change to a new CA, use rotate-ca.yml").
			Next("or, if %s was down while all others switched to the new CA, stop etcd there, move its etcd data away (%s) "+
				"and run site.yml on all hosts, which re-adds the member", m.me.Name, m.data)
	}
	_, stale, err := m.serviceSpec().Running().Stale(ctx, r)
	if err == nil && slices.Contains(stale, pki.AuthorityPath) {
		err = runner.Refusing("etcd of %s has not restarted since pki.ca_certificate changed, and this run changes it again",
			m.me.Name).
			Because("the members may reject each other").
			Next("first run `pgrun restart.yml`")
	}
	return err
}

// refuseOtherCluster rejects changes that would cut this member off from its cluster.
func (m *member) refuseOtherCluster(ctx context.Context, r modules.Reader) error {
	for _, refuse := range []func(context.Context, modules.Reader) error{m.refuseOtherName, m.refuseOtherTransport,
		m.refuseMoved, m.refuseNewCA} {
		if err := refuse(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

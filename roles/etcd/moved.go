package etcd

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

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
	if known, err := runner.ParseAddress(c.ClientURL); err == nil && known.Host.Addr() == me.Client.Host.Addr() && known.Port() != me.Client.Port() {
		return runner.Refusing("etcd: it runs on %s with the client port %d, and the inventory says %d",
			me.Name, known.Port(), me.Client.Port()).
			Because("the members of a cluster that runs keep their port").Next("write etcd.client_port: %d", known.Port())
	}
	return move(runner.Refusing("etcd: it runs on %s with the client address %s, and the inventory says %s",
		me.Name, c.ClientURL, me.Client), id)
}

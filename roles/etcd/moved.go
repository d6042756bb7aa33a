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
	if why := c.elsewhere(m.me, runs(u), m.move(id.member)); why != "" {
		return runner.Refuse("etcd: %s", why)
	}
	return nil
}

// move returns all steps that take this host to the address of the inventory. id is its member's, 0 if
// that is not known.
func (m *member) move(id uint64) string {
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
	return fmt.Sprintf("Put the old address back; or, one host after the other, run %s as root on %s, "+
		"then %s, and pgrun again", update, where, stop)
}

// elsewhere says that etcd runs at another address than the inventory has, "" if it does
// not. move says how to get there.
func (c configured) elsewhere(me founding.Member, runs bool, move string) string {
	if !runs || c.ClientURL == "" || c.ClientURL == me.Client.String() {
		return ""
	}
	if known, err := runner.ParseAddress(c.ClientURL); err == nil && known.Host.Addr() == me.Client.Host.Addr() && known.Port() != me.Client.Port() {
		return fmt.Sprintf("it runs on %s with the client port %d, and the inventory says %d: the members of a cluster that runs keep their port, so write etcd.client_port: %[2]d", me.Name, known.Port(), me.Client.Port())
	}
	return fmt.Sprintf("it runs on %s with the client address %s, and the inventory says %s. %s",
		me.Name, c.ClientURL, me.Client, move)
}

package keepalived

import (
	_ "embed"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed keepalived.conf.tmpl
var configText string

// page is what the template is rendered from.
type page struct {
	Host, User, Check  string
	Interface, Address string
	RouterID, Priority int
	Loopback           string
	Peers              []peer
	First              string   // the address that is named in the balancers' messages
	Others             []string // the other addresses
}

// peer is another balancer.
type peer struct{ Address, Writes string }

func (r *Role) page(v *runner.View, interfaces []virtual.Interface) (page, error) {
	own, err := home(v, interfaces)
	if err != nil {
		return page{}, err
	}
	p := page{
		Host: v.Host.Name, User: virtual.Keepalived().User, Check: virtual.Keepalived().Check, Interface: own, Address: v.Host.Address.String(),
		RouterID: r.routerID(), Priority: r.priority(v), Loopback: "127.0.0.1",
	}
	if v.Host.Address.Is6() {
		p.Loopback = netip.IPv6Loopback().String()
	}
	for _, other := range virtual.Others(v) {
		for _, door := range virtual.OwnDoors(other) {
			p.Peers = append(p.Peers, peer{other.Address.String(), door})
		}
	}
	for _, a := range r.VirtualIPs {
		device, err := r.wanted(v).Device(v, interfaces, a.Addr)
		if err != nil {
			return page{}, err
		}
		line := a.String() + " dev " + device
		if p.First == "" && a.Is4() == v.Host.Address.Is4() {
			p.First = line
		} else {
			p.Others = append(p.Others, line)
		}
	}
	return p, nil
}

// home is the interface that has the host's own address.
func home(v *runner.View, interfaces []virtual.Interface) (string, error) {
	i := slices.IndexFunc(interfaces, func(i virtual.Interface) bool { return i.Has(v.Host.Address) })
	if i < 0 {
		return "", runner.Refusing("no network interface of %s has its address %s, by which the balancers know each other",
			v.Host.Name, v.Host.Address).Next("set `address` of the host to one that it has")
	}
	return interfaces[i].Name, nil
}

package keepalived

import (
	_ "embed"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed keepalived.conf.tmpl
var configText string

// templateData is the input of the template.
type templateData struct {
	Host, User, Check  string
	Interface, Address string
	RouterID, Priority int
	Loopback           string
	Peers              []peer
	Poolers            []string // the arguments of the check of PgBouncer
	First              string   // the address that is included in VRRP advertisements
	Others             []string // the other addresses
}

// peer is another balancer.
type peer struct{ Address, Writes string }

func (r *Role) buildTemplateData(v *runner.View, interfaces []virtual.Interface) (templateData, error) {
	own, err := ownInterface(v, interfaces)
	if err != nil {
		return templateData{}, err
	}
	p := templateData{
		Host: v.Host.Name, User: virtual.Keepalived().User, Check: virtual.Keepalived().Check, Interface: own, Address: v.Host.Address.String(),
		RouterID: r.routerID(), Priority: r.vrrpPriority(v), Loopback: "127.0.0.1", Poolers: pooling.ListCheckArgs(v),
	}
	if v.Host.Address.Is6() {
		p.Loopback = netip.IPv6Loopback().String()
	}
	for _, other := range virtual.Others(v) {
		for _, endpoint := range virtual.OwnDoors(other) {
			p.Peers = append(p.Peers, peer{other.Address.String(), endpoint})
		}
	}
	for _, a := range r.VirtualIPs {
		device, err := r.addressSpec(v).Device(v, interfaces, a.Addr)
		if err != nil {
			return templateData{}, err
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

// ownInterface returns the interface that has the host's own address.
func ownInterface(v *runner.View, interfaces []virtual.Interface) (string, error) {
	i := slices.IndexFunc(interfaces, func(i virtual.Interface) bool { return i.Has(v.Host.Address) })
	if i < 0 {
		return "", runner.Refusing("no network interface of %s has its address %s, which the balancers use to reach each "+
			"other",
			v.Host.Name, v.Host.Address).Next("set the host's `address` option to the IP address of one of its interfaces")
	}
	return interfaces[i].Name, nil
}

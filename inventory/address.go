package inventory

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/variables"
)

// ClusterAddress returns where cluster members reach the host: address; else ansible_host; else the host's name.
// A DNS name is looked up once, here, so that the cluster depends on no resolver. That takes Options.Resolver,
// and is done only for the hosts that were given to Involve.
func (i *Inventory) ClusterAddress(h *Host, p *config.Problems) netip.Addr {
	if value := h.set("address"); value != nil {
		var address netip.Addr
		config.Decode(i.Files, value, &address, "address", p)
		if address = address.Unmap(); unreachable(address) {
			p.Add(i.Files.Pos(value), "address", "%s cannot be reached by the other hosts of the cluster", address)
			return netip.Addr{}
		}
		return address
	}
	if address := h.LoginAddress(); address.IsValid() || i.unlisted {
		return address
	}
	why := ""
	if name := i.dnsName(h); name != "" {
		address, err := i.resolve(name)
		if err == nil {
			return address
		}
		why = err.Error() + "; "
	}
	if n := h.set("ansible_host"); n != nil && config.Unrendered(n) != "" {
		p.Add(i.Files.Pos(n), "ansible_host", "%s", config.Unrendered(n))
		return netip.Addr{}
	}
	p.Missing(h.pos, "address", "the host %s has no address at which the cluster's other hosts reach it: "+
		"%swrite address: and its IP", h.Name, why)
	return netip.Addr{}
}

// LoginAddress returns ansible_host, or without it the host's name, if that is an IP address that
// a host can have. Otherwise it returns the zero address.
func (h *Host) LoginAddress() netip.Addr {
	if address, err := netip.ParseAddr(h.reached()); err == nil && !unreachable(address.Unmap()) {
		return address.Unmap()
	}
	return netip.Addr{}
}

// reached returns the name or address to which a connection is made.
func (h *Host) reached() string {
	for _, name := range []string{"ansible_host", "ansible_ssh_host"} {
		if value := h.set(name); value != nil && !variables.IsSource(value) {
			return value.Value
		}
	}
	return h.Name
}

func unreachable(address netip.Addr) bool {
	return address.IsValid() && (address.Zone() != "" || address.IsUnspecified() || address.IsMulticast() || address.IsLinkLocalUnicast())
}

// CheckAddresses reports hosts of a cluster that have the same address, or one
// that leads every host to itself. It warns of hosts that are reached in the
// same way.
func (i *Inventory) CheckAddresses(hosts []*Host, p *config.Problems) {
	vars := []string{"address", "ansible_host", "ansible_ssh_host"}
	owners, reached := map[netip.Addr]*Host{}, map[string]*Host{}
	for _, h := range hosts {
		var told config.Problems // ClusterAddress is called elsewhere to report them
		address := i.ClusterAddress(h, &told)
		if !address.IsValid() {
			continue
		}
		if address.IsLoopback() && len(hosts) > 1 {
			p.Add(i.pos(h, vars...), "address", "%s is a loopback address, at which the cluster's other hosts do not reach %s: write address: and its IP", address, h.Name)
			continue
		}
		if other, ok := owners[address]; ok {
			p.Add(i.pos(h, vars...), "address", "%s has the address %s, which %s has too (%s)", h.Name, address, other.Name, i.pos(other, vars...))
			continue
		}
		owners[address] = h
		c := i.Connection(h, &told)
		if other, ok := reached[c.Way()]; ok && !c.Local {
			p.Warn(i.pos(h, vars[1:]...), vars[1], "%s is reached at %s, and so is %s (%s): give each host a machine of its own",
				h.Name, c.Address, other.Name, i.pos(other, vars[1:]...))
		}
		reached[c.Way()] = h
	}
}

// Way identifies the machine that a connection leads to.
func (c Connection) Way() string {
	return fmt.Sprintf("%t %q %d %q %q %q", c.Local, c.Address, c.Port, c.Args, c.CommonArgs, c.ExtraArgs)
}

// pos returns where the first of several variables is set, or the host's place.
func (i *Inventory) pos(h *Host, names ...string) config.Pos {
	pos, _ := i.WhereSet(h, names...)
	return pos
}

// WhereSet returns where a connection variable of a host is set, and which of
// its names is used there. A flag has no place. If the variable is not set, the
// place is the host's.
func (i *Inventory) WhereSet(h *Host, names ...string) (pos config.Pos, name string) {
	if strings.HasPrefix(names[0], "--") {
		return config.Pos{}, names[0]
	}
	if names[0] == "ansible_ssh_private_key_file" {
		names = append(names, "ansible_private_key_file")
	}
	for _, name := range names {
		if _, value := config.Get(h.Vars, name); value != nil && !config.IsNull(value) {
			return i.Files.Pos(value), name
		}
	}
	return h.pos, names[0]
}

// The bounds of looking up the names of all hosts.
const (
	dnsPatience = 30 * time.Second
	dnsAtOnce   = 32
)

// Resolver finds the addresses of a name. *net.Resolver is one.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// dns keeps what the resolver has answered.
type dns struct {
	resolver Resolver
	mu       sync.Mutex
	answers  map[string]*answer
	next     int // the first of Inventory.Hosts that was not thought of
	spent    time.Duration
}

type answer struct {
	address netip.Addr
	err     error
}

// dnsName returns the name that has to be looked up for a host's address, or "".
func (i *Inventory) dnsName(h *Host) string {
	if i.dns.resolver == nil || !i.involved[h] || h.set("address") != nil {
		return ""
	}
	name := h.reached()
	if _, err := netip.ParseAddr(name); err == nil || !hostName.MatchString(name) {
		return ""
	}
	return name
}

// resolve returns the address of a name. With it, it asks for those of the next involved hosts, and not for all:
// a run gives up after a number of problems.
func (i *Inventory) resolve(name string) (netip.Addr, error) {
	d := &i.dns
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.answers[name] == nil {
		names := []string{name}
		for ; d.next < len(i.Hosts) && len(names) < dnsAtOnce; d.next++ {
			if other := i.dnsName(i.Hosts[d.next]); other != "" {
				names = append(names, other)
			}
		}
		d.lookUpAll(names)
	}
	return d.answers[name].address, d.answers[name].err
}

func (d *dns) lookUpAll(names []string) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), dnsPatience-d.spent)
	defer cancel()
	var wg sync.WaitGroup
	for _, name := range names {
		if d.answers[name] == nil {
			a := &answer{}
			d.answers[name] = a
			wg.Go(func() { a.address, a.err = d.lookUp(ctx, name) })
		}
	}
	wg.Wait()
	d.spent += time.Since(began)
}

func (d *dns) lookUp(ctx context.Context, name string) (netip.Addr, error) {
	all, err := d.resolver.LookupNetIP(ctx, "ip", name)
	if failure, ok := errors.AsType[*net.DNSError](err); ok {
		err = errors.New(failure.Err) // without the name and the server
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%s cannot be resolved (%w)", name, err)
	}
	var usable []netip.Addr
	for _, address := range all {
		if address = address.Unmap(); !address.IsLoopback() && !unreachable(address) {
			usable = append(usable, address)
		}
	}
	slices.SortFunc(usable, netip.Addr.Compare)
	switch usable = slices.Compact(usable); len(usable) {
	case 0:
		return netip.Addr{}, fmt.Errorf("%s has only loopback or link-local addresses %v", name, all)
	case 1:
		return usable[0], nil
	}
	return netip.Addr{}, fmt.Errorf("%s has several addresses %v", name, usable)
}

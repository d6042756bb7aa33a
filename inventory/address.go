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
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// ClusterAddress returns the address that other cluster members use for the host: the variable "address" if it is set,
// otherwise ansible_host, otherwise the host's name. A DNS name is resolved once, on the controller, so that the
// cluster does not depend on a resolver. Lookups need Options.Resolver, and are only done for the hosts passed to
// Involve.
func (i *Inventory) ClusterAddress(h *Host, p *config.Problems) netip.Addr {
	if value := h.lookupVar("address"); value != nil {
		var address netip.Addr
		config.Decode(i.Files, value, &address, "address", p)
		if address = address.Unmap(); isUnusableAddress(address) {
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
		address, err := i.resolveName(name)
		if err == nil {
			return address
		}
		why = err.Error() + "; "
	}
	if n := h.lookupVar("ansible_host"); n != nil && yamlnode.Unrendered(n) != "" {
		p.Add(i.Files.Pos(n), "ansible_host", "%s", yamlnode.Unrendered(n))
		return netip.Addr{}
	}
	if isGroupKey(h.Name) {
		p.Add(h.pos, "", "%q is read as a host, which has no address: indent it like \"hosts\"", h.Name)
		p.Explain("") // the group's variables are missing
		return netip.Addr{}
	}
	p.Missing(h.pos, "address", "the host %s has no address at which the cluster's other hosts reach it: %sset "+
		"`address: IP` for it", h.Name, why)
	return netip.Addr{}
}

// LoginAddress returns the IP address in ansible_host, which defaults to the host's name. It returns the zero address
// if that value is not a usable IP address.
func (h *Host) LoginAddress() netip.Addr {
	if address, err := netip.ParseAddr(h.connectTarget()); err == nil && !isUnusableAddress(address.Unmap()) {
		return address.Unmap()
	}
	return netip.Addr{}
}

// connectTarget returns the name or address to connect to.
func (h *Host) connectTarget() string {
	for _, name := range []string{"ansible_host", "ansible_ssh_host"} {
		if value := h.lookupVar(name); value != nil && !variables.IsSource(value) {
			return value.Value
		}
	}
	return h.Name
}

func isUnusableAddress(address netip.Addr) bool {
	return address.IsValid() && (address.Zone() != "" || address.IsUnspecified() || address.IsMulticast() || address.IsLinkLocalUnicast())
}

// CheckAddresses reports hosts of a cluster that share an address or have a loopback address. It warns about hosts that
// have the same SSH destination.
func (i *Inventory) CheckAddresses(hosts []*Host, p *config.Problems) {
	vars := []string{"address", "ansible_host", "ansible_ssh_host"}
	owners, reached := map[netip.Addr]*Host{}, map[string]*Host{}
	for _, h := range hosts {
		var reported config.Problems // discarded: another call of ClusterAddress reports these problems
		address := i.ClusterAddress(h, &reported)
		if !address.IsValid() {
			continue
		}
		if address.IsLoopback() && len(hosts) > 1 {
			p.Add(i.varPos(h, vars...), "address", "%s is a loopback address, so the cluster's other hosts cannot reach %s: "+
				"set `address: IP` for that host", address, h.Name)
			continue
		}
		if other, ok := owners[address]; ok {
			p.Add(i.varPos(h, vars...), "address", "%s has the address %s, "+
				"which is already used by %s (%s)", h.Name, address, other.Name,
				i.varPos(other, vars...))
			continue
		}
		owners[address] = h
		c := i.Connection(h, &reported)
		if other, ok := reached[c.Way()]; ok && !c.Local {
			p.Warn(i.varPos(h, vars[1:]...), vars[1], "%s is reached at %s, and so is %s (%s): give each host a machine of "+
				"its own",
				h.Name, c.Address, other.Name, i.varPos(other, vars[1:]...))
		}
		reached[c.Way()] = h
	}
}

// Way returns a key that identifies the machine at the other end of a connection.
func (c Connection) Way() string {
	return fmt.Sprintf("%t %q %d %q %q %q", c.Local, c.Address, c.Port, c.Args, c.CommonArgs, c.ExtraArgs)
}

// varPos returns where the first of several variables is set, or else the host's position.
func (i *Inventory) varPos(h *Host, names ...string) config.Pos {
	pos, _ := i.WhereSet(h, names...)
	return pos
}

// WhereSet returns the position and name of a host's connection variable, given the variable's alternative names. The
// position is zero if a flag set the variable. If the variable is unset, the position is that of the host.
func (i *Inventory) WhereSet(h *Host, names ...string) (pos config.Pos, name string) {
	if strings.HasPrefix(names[0], "--") {
		return config.Pos{}, names[0]
	}
	if names[0] == "ansible_ssh_private_key_file" {
		names = append(names, "ansible_private_key_file")
	}
	for _, name := range names {
		if _, value := yamlnode.Get(h.Vars, name); value != nil && !yamlnode.IsNull(value) {
			return i.Files.Pos(value), name
		}
	}
	return h.pos, names[0]
}

// Limits for the DNS lookups of all hosts together.
const (
	dnsTimeout = 30 * time.Second
	dnsAtOnce  = 32
	// maxDNSFailures ends the lookups, so that a mistyped range does not send thousands of queries.
	maxDNSFailures = 32
)

var errTooManyFailures = errors.New("its name was not looked up, since too many others have failed")

// Resolver looks up the addresses of a name. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// dnsCache caches the resolver's answers.
type dnsCache struct {
	resolver Resolver
	mu       sync.Mutex
	answers  map[string]*answer
	next     int // index of the first host in Inventory.Hosts not yet considered for lookup
	spent    time.Duration
	failures atomic.Int32
}

type answer struct {
	address netip.Addr
	err     error
}

// dnsName returns the name that has to be looked up for a host's address, or "".
func (i *Inventory) dnsName(h *Host) string {
	if i.dns.resolver == nil || !i.involved[h] || h.lookupVar("address") != nil {
		return ""
	}
	name := h.connectTarget()
	if _, err := netip.ParseAddr(name); err == nil || !hostName.MatchString(name) {
		return ""
	}
	return name
}

// resolveName returns the address of a DNS name, and caches it.
func (i *Inventory) resolveName(name string) (netip.Addr, error) {
	d := &i.dns
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.answers[name] == nil {
		if d.failures.Load() >= maxDNSFailures {
			return netip.Addr{}, errTooManyFailures
		}
		names := []string{name}
		// Prefetch one batch of hosts. Prefetching all could be wasted: the run stops early if many lookups fail.
		for ; d.next < len(i.Hosts) && len(names) < dnsAtOnce; d.next++ {
			if other := i.dnsName(i.Hosts[d.next]); other != "" && other != name {
				names = append(names, other)
			}
		}
		d.lookUpAll(names)
	}
	return d.answers[name].address, d.answers[name].err
}

func (d *dnsCache) lookUpAll(names []string) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), dnsTimeout-d.spent)
	defer cancel()
	var wg sync.WaitGroup
	for _, name := range names {
		if d.answers[name] == nil {
			a := &answer{}
			d.answers[name] = a
			wg.Go(func() {
				if a.address, a.err = d.lookUp(ctx, name); a.err != nil {
					d.failures.Add(1)
				}
			})
		}
	}
	wg.Wait()
	d.spent += time.Since(began)
}

func (d *dnsCache) lookUp(ctx context.Context, name string) (netip.Addr, error) {
	all, err := d.resolver.LookupNetIP(ctx, "ip", name)
	if failure, ok := errors.AsType[*net.DNSError](err); ok {
		err = errors.New(failure.Err) // drop the name and the server from the message
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%s cannot be resolved (%w)", name, err)
	}
	var usable []netip.Addr
	for _, address := range all {
		if address = address.Unmap(); !address.IsLoopback() && !isUnusableAddress(address) {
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

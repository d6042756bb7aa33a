// Package access works out from the inventory how a role connects to a cluster.
package access

import (
	"cmp"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/command/internal/connstring"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// Cluster is a cluster of a valid inventory, with at least one database host.
type Cluster struct {
	control.Access
	inv   *inventory.Inventory
	ports []control.OpenPort
	// partner is the standby or source cluster. Either may be the one that accepts writes.
	partner *Cluster
}

// New takes all clusters and ports of the inventory, and the chosen cluster.
func New(inv *inventory.Inventory, ports []control.OpenPort, all []control.Access, chosen control.Access) Cluster {
	c := Cluster{Access: chosen, inv: inv, ports: ports}
	for _, other := range all {
		if other.Cluster == chosen.Partner && len(other.Writes) > 0 {
			c.partner = &Cluster{Access: other, inv: inv, ports: ports}
		}
	}
	return c
}

func (c Cluster) findPort(matches func(control.OpenPort) bool) (control.OpenPort, bool) {
	return lists.Find(c.ports, func(p control.OpenPort) bool { return p.Cluster == c.Cluster && matches(p) })
}

// findMember returns a database host, or nil if another role than pgrun's runs the servers.
func (c Cluster) findMember() *inventory.Host {
	if port, ok := c.findPort(func(p control.OpenPort) bool { return p.Process == postgres.Name }); ok {
		return c.inv.Host(port.Hosts[0])
	}
	return nil
}

// decode ignores problems, which control.AccessTo has reported.
func (c Cluster) decode(h *inventory.Host, section string, role runner.Role) {
	if h != nil {
		config.Decode(c.inv.Files, h.Section(section), role, section, &config.Problems{})
	}
}

// Request chooses one of a cluster's addresses.
type Request struct {
	runner.Login
	IsReplica, IsDirect bool
	// IsPooled asks for a pool in session mode that the inventory names, but that is not the application's address.
	IsPooled bool
	// ByIP ignores pki.names.
	ByIP bool
}

// Target returns the address, which includes the endpoints of a partner.
func (c Cluster) Target(r Request) connstring.Target {
	endpoints, mode := c.listEndpoints(r)
	t := connstring.Target{
		Hosts: c.nameEndpoints(endpoints, r.ByIP), PoolMode: mode, Role: r.Role, Database: r.Database, CAFile: c.caFile(),
	}
	if c.partner != nil {
		more := c.partner.Target(r)
		if slices.ContainsFunc(more.Hosts, func(h connstring.Host) bool { return slices.Contains(t.Hosts, h) }) && !r.ByIP {
			r.ByIP = true // a name that both clusters have leads to only one of them
			return c.Target(r)
		}
		t.Hosts, t.CAFile = append(t.Hosts, more.Hosts...), BothCAs
		if mode == connstring.NoPool || more.PoolMode == connstring.TransactionPool {
			t.PoolMode = more.PoolMode
		}
	}
	if endpoints[0].Purpose == runner.DoorServer || c.partner != nil {
		if t.SessionAttrs = connstring.ReadWrite; r.IsReplica {
			t.SessionAttrs = connstring.PreferStandby
		}
	}
	// Every client needs a timeout, because connecting can hang during a failover.
	switch {
	case len(t.Hosts) > 1 || len(endpoints) > 1: // an unreachable host must not delay the next one
		t.Timeout = 3
	case endpoints[0].Rank > 0 && t.SessionAttrs == "": // a pooler makes clients wait during a switchover
		t.Timeout = 60
	default:
		t.Timeout = 10
	}
	return t
}

// findPooler returns a host whose PgBouncer is on the application's way, or nil. On a balancer it pools only writes.
func (c Cluster) findPooler(isReplica bool) (host *inventory.Host, isMember bool) {
	port, ok := c.findPort(func(p control.OpenPort) bool { return p.Unit == "pgbouncer.service" })
	if !ok {
		return nil, false
	}
	host = c.inv.Host(port.Hosts[0])
	if isMember = slices.Contains(host.Groups, "postgres"); isReplica && !isMember {
		return nil, false
	}
	return host, isMember
}

func (c Cluster) listEndpoints(r Request) (endpoints []runner.Door, poolMode string) {
	if endpoints = c.Writes; r.IsReplica {
		endpoints = c.Reads
	}
	pooler, isMember := c.findPooler(r.IsReplica)
	key, isRejected := "writes_port", c.IsRejectedByPooler(r)
	section, _ := pgbouncer.New().(*pgbouncer.Role)
	c.decode(pooler, pgbouncer.Name, section)
	// The balancers have no direct port for reads.
	usesPool := section.IsPoolWanted(r.Role, r.Database) || r.IsPooled && section.PoolMode != nil || r.IsReplica
	switch {
	case pooler == nil:
		return endpoints, connstring.NoPool
	case !r.IsDirect && !isRejected && usesPool:
		return endpoints, section.PoolModeOf(r.Role, r.Database)
	case isMember && (r.IsReplica || isRejected): // a superuser's rule in pg_hba.conf has its own address
		return c.listServers(), connstring.NoPool
	case isMember:
		key = "direct_port"
	}
	port, ok := c.findPort(func(p control.OpenPort) bool { return p.Key == key })
	if !ok {
		return c.listServers(), connstring.NoPool
	}
	endpoints = slices.Clone(endpoints)
	for i := range endpoints {
		endpoints[i].Port, endpoints[i].Rank = port.Number, 0
	}
	return endpoints, connstring.NoPool
}

func (c Cluster) listServers() (servers []runner.Door) {
	for _, port := range c.ports {
		if port.Cluster != c.Cluster || port.Process != postgres.Name {
			continue
		}
		for _, name := range port.Hosts {
			address := c.inv.ClusterAddress(c.inv.Host(name), &config.Problems{})
			servers = append(servers, runner.Door{Purpose: runner.DoorServer, Address: address, Port: port.Number})
		}
	}
	return servers
}

// nameEndpoints prefers the names in pki.names, which the certificates have. Those of the inventory's hosts are in the
// certificates too, but need not be in DNS.
func (c Cluster) nameEndpoints(endpoints []runner.Door, byIP bool) (hosts []connstring.Host) {
	var section pki.Role
	if !byIP {
		c.decode(c.findMember(), pki.Name, &section)
	}
	ofHosts, shared := c.sortNames(section.Names)
	first := endpoints[0]
	leadsToAll := first.Purpose != runner.DoorServer || len(endpoints) == 1 && c.Writes[0].Purpose == runner.DoorServer
	if len(shared) > 0 && leadsToAll {
		for _, name := range shared[:min(len(shared), len(endpoints))] {
			hosts = append(hosts, connstring.Host{Name: name, Port: first.Port})
		}
		return hosts
	}
	for _, e := range endpoints {
		name, isNamed := ofHosts[e.Address]
		if !isNamed {
			name = e.Address.Unmap().String()
		}
		hosts = append(hosts, connstring.Host{Name: name, Port: e.Port})
	}
	return hosts
}

// sortNames tells the names of single hosts, such as db1.example.com, from those of the whole cluster.
func (c Cluster) sortNames(names []string) (ofHosts map[netip.Addr]string, shared []string) {
	ofHosts = map[netip.Addr]string{}
	for _, name := range names {
		label, _, _ := strings.Cut(name, ".")
		address, _ := netip.ParseAddr(name)
		switch host := cmp.Or(c.inv.Host(name), c.inv.Host(label)); {
		case address.IsValid(), label == "*", label == "localhost":
		case host != nil:
			ofHosts[c.inv.ClusterAddress(host, &config.Problems{})] = name
		default:
			shared = append(shared, name)
		}
	}
	return ofHosts, shared
}

// BothCAs is the file into which the user puts the CA certificates of a cluster and its partner.
const BothCAs = "both.crt"

// CAFiles returns the files with the CA certificates that a client needs.
func (c Cluster) CAFiles() []string {
	if c.partner == nil {
		return []string{c.caFile()}
	}
	return slices.Compact([]string{c.caFile(), c.partner.caFile()})
}

// CACertificates returns the content of those files.
func (c Cluster) CACertificates() string {
	if c.partner == nil {
		return c.Authority
	}
	return strings.TrimSpace(c.Authority) + "\n" + c.partner.Authority
}

// caFile returns the path of the CA certificate, relative to the working directory, or "" without TLS. For a
// certificate that is inline in the inventory, it suggests a file name instead.
func (c Cluster) caFile() string {
	if c.Authority == "" {
		return ""
	}
	for _, h := range c.inv.Hosts {
		_, source := yamlnode.Get(h.Section(pki.Name), "ca_certificate")
		if source == nil || source.ShortTag() != "!file" {
			continue
		}
		path := inputfile.Absolute(filepath.Dir(c.inv.Files.Pos(source).File), source.Value)
		text, err := inputfile.ReadText(path)
		if err != nil {
			continue
		}
		if strings.Contains(c.Authority, strings.TrimSpace(string(text))) { // other clusters have other CAs
			return path
		}
	}
	return "ca.crt"
}

package haproxy

import (
	_ "embed"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

const (
	configPath = "/etc/haproxy/haproxy.cfg"
	socketPath = "/run/haproxy/admin.sock"
	statePath  = "/run/haproxy-state/servers"
	writes     = "writes"
	statistics = "statistics"
	// statisticsConnections are few: the page is for people and collectors.
	statisticsConnections = 100
)

//go:embed haproxy.cfg.tmpl
var configText string

// page is what the template is rendered from: the section, and what follows from it.
type page struct {
	*Role
	Bind           []binding
	Listens        []listen
	Servers        []server
	Checks         checks
	Total          int
	Socket         string
	State          string
	StatisticsMost int      // connections
	Certificate    string   // that the statistics show; "" where they speak plain text
	Clients        []string // who may connect: networks and addresses
	Collectors     []string // who may read the metrics without the password
	HealthUser     string   // who may ask there
	Health         string   // the socket at which they ask; "" where nobody does
	// Leader is the proxy that knows who leads. That of the writes does not while the cluster is a standby.
	Leader string
}

// listen is a port that leads to the servers which answer 200 on Check.
type listen struct {
	Name   string
	Port   int
	Check  string
	Single bool // only one server can be right
	// Fallback leads to the server of the writes port when there is no other.
	Fallback bool
	// Quorum leads to the servers of the proxy "quorum" too.
	Quorum bool
	// Seldom is a port in which some members are always down: see checks.Seldom.
	Seldom bool
}

func (r *Role) page(v *runner.View) (page, error) {
	if err := r.checkPassword(); err != nil {
		return page{}, fmt.Errorf("statistics_password %w", err)
	}
	servers, err := findServers(v)
	if err != nil {
		return page{}, err
	}
	times, err := checksOf(v)
	if err != nil {
		return page{}, err
	}
	health, user := "", ""
	if told, has := virtual.Of(v.Host); has {
		health, user = virtual.Socket, told.Mover().User
	}
	certificate := ""
	if certified(v) {
		certificate = pki.CertificatePath(Name)
	}
	listens, leader := r.listens(), writes
	if cluster.Replicates(v) {
		leader = "leader"
	}
	return page{
		Leader: leader,
		Role:   r, Bind: r.bindings(v), Listens: listens, Servers: servers, Checks: times,
		Clients: r.clients(v), Collectors: r.collectors(v),
		Total: len(listens)*r.MaxConnections + statisticsConnections, StatisticsMost: statisticsConnections,
		Certificate: certificate, Socket: socketPath, State: statePath, Health: health, HealthUser: user,
	}, nil
}

// clients are who may connect: those that may connect to PostgreSQL itself.
func (r *Role) clients(v *runner.View) []string {
	var list []string
	for _, network := range r.Networks(v) {
		list = append(list, network.String())
	}
	for _, p := range v.Peers() {
		list = append(list, p.Address.String())
	}
	return append(list, "127.0.0.0/8", "::1")
}

// collectors are the section's networks and the cluster's monitor hosts. These are not given
// the password, since the page speaks plain text where the cluster has no certificates.
func (r *Role) collectors(v *runner.View) []string {
	var list []string
	for _, network := range r.MetricsNetworks {
		list = append(list, network.String())
	}
	for _, address := range v.Collectors() {
		list = append(list, address.String())
	}
	return list
}

// Networks returns those that may connect to the balancer.
func (r *Role) Networks(v *runner.View) []netip.Prefix {
	if len(r.ClientNetworks) > 0 {
		return r.ClientNetworks
	}
	return runner.Section[*cluster.Role](v).Networks
}

func (r *Role) listens() []listen {
	lag := ""
	if r.MaxLag != "" {
		lag = "?lag=" + r.MaxLag
	}
	var offered []listen
	for _, l := range []listen{
		{Name: writes, Port: r.WritesPort, Check: "/primary", Single: true},
		{Name: "replicas", Port: r.ReplicasPort, Check: "/replica" + lag, Fallback: r.ReplicasFallback},
		{Name: "synchronous", Port: r.SynchronousPort, Check: "/sync", Quorum: true, Seldom: true},
		{Name: "asynchronous", Port: r.AsynchronousPort, Check: "/async" + lag, Seldom: true},
	} {
		if l.Port != 0 {
			offered = append(offered, l)
		}
	}
	return offered
}

// own is for whom the certificate of the statistics is, on every balancer: no host can have a name
// that ends like this (RFC 6761). Clients of PostgreSQL connect to HAProxy by all names and addresses
// of its host, and whoever breaks into it could pass for the database with a certificate for these.
const own = "haproxy.invalid"

// certified reports whether the statistics speak TLS. Browsers and Prometheus read them, and
// have no certificate to show, so it does not matter whether members know each other by theirs.
func certified(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// certificates returns that of the statistics. HAProxy reads the key before it gives up root's
// rights.
func certificates(v *runner.View) []runner.Certificate {
	if !certified(v) {
		return nil
	}
	return []runner.Certificate{{Purpose: Name, Owner: "root", Name: own}}
}

// metrics is where Prometheus finds them.
func (r *Role) metrics(v *runner.View, at netip.Addr) []runner.Endpoint {
	if !v.Monitored() {
		return nil
	}
	endpoint := runner.Endpoint{Job: Name, Address: runner.HTTP(at, r.StatisticsPort)}
	if certified(v) {
		endpoint.Address.Scheme, endpoint.Certificate = "https", own
	}
	return []runner.Endpoint{endpoint}
}

// visitors are the groups that have to reach a port. Monitor hosts of another cluster are not
// among all, and get only to the statistics.
func (r *Role) visitors(v *runner.View, port int) []string {
	if port == r.StatisticsPort && v.Related(runner.Watches) != nil {
		return []string{"all", runner.Monitors}
	}
	return []string{"all"}
}

// forClients returns the address at which * serves clients that are not in the members' network:
// the one that pgrun logs in to, if that lies in their networks and the host's address does not.
func (r *Role) forClients(v *runner.View) (netip.Addr, bool) {
	if !slices.Contains(r.Bind, "*") {
		return netip.Addr{}, false
	}
	return v.Host.SecondIn(r.Networks(v))
}

// otherDoors are those for writes at the addresses that HAProxy listens on beside its own.
func (r *Role) otherDoors(v *runner.View, own netip.Addr) []runner.Door {
	hosts := slices.Clone(r.Bind)
	if second, ok := r.forClients(v); ok {
		hosts = append(hosts, second.String())
	}
	var doors []runner.Door
	for _, host := range hosts {
		if other, err := netip.ParseAddr(host); err == nil && other != own {
			doors = append(doors, runner.Door{Purpose: runner.DoorWrites, Address: other, Port: r.WritesPort, Rank: -1})
		}
	}
	return doors
}

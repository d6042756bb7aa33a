package haproxy

import (
	_ "embed"
	"fmt"
	"net/netip"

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
	listens := r.listens()
	return page{
		Role: r, Bind: r.bindings(v), Listens: listens, Servers: servers, Checks: times,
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

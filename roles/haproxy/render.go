package haproxy

import (
	_ "embed"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	configPath = "/etc/haproxy/haproxy.cfg"
	socketPath = "/run/haproxy/admin.sock"
	statePath  = "/run/haproxy-state/servers"
	writes     = "writes"
	statistics = "statistics"
	// statisticsConnections is low, since only operators and metrics collectors use the page.
	statisticsConnections = 100
)

//go:embed haproxy.cfg.tmpl
var configText string

// templateData is the input of the template: the section and the values derived from it.
type templateData struct {
	*Role
	Bind           []binding
	Listens        []listener
	Servers        []server
	Checks         healthChecks
	Total          int
	Socket         string
	State          string
	StatisticsMost int      // connection limit of the statistics page
	Certificate    string   // of the statistics page; "" without TLS
	Clients        []string // the networks and addresses that may connect
	Collectors     []string // those that may read the metrics without the password
	HealthUser     string   // the user that may connect to the health socket
	Health         string   // the socket for the virtual IP's health check; "" if unused
	// Leader is the proxy that tracks the leader. That is usually the writes proxy, but not in a standby cluster, where
	// the writes proxy has no server up.
	Leader  string
	Primary primaryChoice
	Pooled  *pooledBackend
	Bridges []bridge
}

// listener is a port that routes to the servers whose Patroni returns 200 for Check.
type listener struct {
	Name   string
	Port   int
	Check  string
	Single bool // routes to the one server that primaryChoice selects, and has no Check
	// Direct follows the writes port, but connects to PostgreSQL instead of its pooler.
	Direct bool
	// Fallback routes to the server of the writes port when no other server is up.
	Fallback bool
	// Streaming prefers the replicas that stream, and leaves a replica its sessions when it fails the check.
	Streaming bool
	// PartOf names the listener that has all replicas, if this one has only some.
	PartOf string
	// Quorum also routes to the servers of the proxy "quorum".
	Quorum bool
	// Seldom marks a port whose backend always has some servers down, which are checked less often; see
	// healthChecks.Seldom.
	Seldom bool
}

func (r *Role) buildTemplateData(v *runner.View) (templateData, error) {
	if err := r.checkPassword(); err != nil {
		return templateData{}, fmt.Errorf("statistics_password %w", err)
	}
	servers, err := findServers(v)
	if err != nil {
		return templateData{}, err
	}
	times, err := checksOf(v)
	if err != nil {
		return templateData{}, err
	}
	health, user := "", ""
	if published, has := virtual.Of(v.Host); has {
		health, user = virtual.Socket, published.Mover().User
	}
	certificate := ""
	if usesTLS(v) {
		certificate = pki.CertificatePath(Name)
	}
	listens, leader := r.listListeners(v), writes
	if cluster.Replicates(v) {
		leader = "leader"
	}
	total, pooled := len(listens)*r.MaxConnections+statisticsConnections+stateConnections, r.buildPooledBackend(v, times)
	if r.directPort(v) != 0 {
		total -= max(r.MaxConnections-directConnections, 0)
	}
	if pooled != nil {
		total += pooled.Connections
	}
	return templateData{
		Leader: leader, Primary: newPrimaryChoice(), Pooled: pooled,
		Role: r, Bind: r.listBindings(v), Listens: listens, Servers: servers, Checks: times,
		Clients: r.allowedClients(v), Collectors: r.allowedCollectors(v),
		Total: total, StatisticsMost: statisticsConnections,
		Certificate: certificate, Socket: socketPath, State: statePath, Health: health, HealthUser: user,
	}, nil
}

// allowedClients returns the addresses that may connect: the same as for PostgreSQL itself.
func (r *Role) allowedClients(v *runner.View) []string {
	list := lists.Map(r.Networks(v), netip.Prefix.String)
	for _, p := range v.Peers() {
		list = append(list, p.Address.String())
	}
	return append(list, "127.0.0.0/8", "::1")
}

// allowedCollectors returns the networks that may read the metrics without a password: haproxy.metrics_networks and the
// cluster's monitor hosts.
func (r *Role) allowedCollectors(v *runner.View) []string {
	// A password is not required of them, since it would travel over plain HTTP in a cluster without certificates.
	list := lists.Map(r.MetricsNetworks, netip.Prefix.String)
	for _, address := range v.Collectors() {
		list = append(list, address.String())
	}
	return list
}

// Networks returns the networks that may connect to the balancer.
func (r *Role) Networks(v *runner.View) []netip.Prefix {
	if len(r.ClientNetworks) > 0 {
		return r.ClientNetworks
	}
	return runner.Section[*cluster.Role](v).Networks
}

func (r *Role) listListeners(v *runner.View) []listener {
	lag := ""
	if r.MaxLag != "" {
		lag = "?lag=" + r.MaxLag
	}
	allReplicas := ""
	if r.ReplicasPort != 0 {
		allReplicas = "replicas"
	}
	var offered []listener
	for _, l := range []listener{
		{Name: writes, Port: r.WritesPort, Single: true},
		{Name: "replicas", Port: r.ReplicasPort, Check: "/replica" + lag, Fallback: r.ReplicasFallback, Streaming: true},
		{Name: "synchronous", Port: r.SynchronousPort, Check: "/sync", Quorum: true, Seldom: true},
		{Name: "asynchronous", Port: r.AsynchronousPort, Check: "/async" + lag, Seldom: true, Streaming: true,
			PartOf: allReplicas},
		{Name: direct, Port: r.directPort(v), Direct: true},
	} {
		if l.Port != 0 {
			offered = append(offered, l)
		}
	}
	return offered
}

// statsCertName is the name in the statistics certificate of every balancer. No real host can have a name under
// .invalid (RFC 6761). The host's real names and addresses are avoided because PostgreSQL clients connect to them: with
// such a certificate, an intruder in HAProxy could impersonate the database.
const statsCertName = "haproxy.invalid"

// usesTLS reports whether the statistics page uses TLS, which it does whenever the cluster has certificates. Readers of
// the page need no client certificate, so the pki.members option has no effect here.
func usesTLS(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// certificateClaims returns the statistics certificate. Root owns the key, which HAProxy reads before it drops
// privileges.
func certificateClaims(v *runner.View) []runner.Certificate {
	if !usesTLS(v) {
		return nil
	}
	return []runner.Certificate{{Purpose: Name, Owner: "root", Name: statsCertName}}
}

// metricsEndpoints returns the endpoint that Prometheus scrapes.
func (r *Role) metricsEndpoints(v *runner.View, at netip.Addr) []runner.Endpoint {
	if !v.Monitored() {
		return nil
	}
	endpoint := runner.Endpoint{Job: Name, Address: runner.HTTP(at, r.StatisticsPort)}
	if usesTLS(v) {
		endpoint.Address.Scheme, endpoint.Certificate = "https", statsCertName
	}
	return []runner.Endpoint{endpoint}
}

// allowedGroups returns the inventory groups whose hosts may connect to one of HAProxy's ports.
func (r *Role) allowedGroups(v *runner.View, port int) []string {
	// Another cluster's monitor hosts are not in the group "all", but they need the statistics port.
	if port == r.StatisticsPort && len(v.Watch.By) > 0 {
		return []string{"all", runner.Monitors}
	}
	return []string{"all"}
}

// clientFacingAddress returns the host's SSH address if clients must use it to reach HAProxy. That is the case when
// HAProxy listens on all addresses, and the client networks contain the SSH address but not the host's main address.
func (r *Role) clientFacingAddress(v *runner.View) (netip.Addr, bool) {
	if !slices.Contains(r.Bind, "*") {
		return netip.Addr{}, false
	}
	return v.Host.SecondIn(r.Networks(v))
}

// extraEndpoints returns a write endpoint for each of HAProxy's listen addresses, except for the address passed as own.
func (r *Role) extraEndpoints(v *runner.View, own netip.Addr) []runner.Door {
	hosts := slices.Clone(r.Bind)
	if second, ok := r.clientFacingAddress(v); ok {
		hosts = append(hosts, second.String())
	}
	var list []runner.Door
	for _, host := range hosts {
		if other, err := netip.ParseAddr(host); err == nil && other != own {
			list = append(list, runner.Door{Purpose: runner.DoorWrites, Address: other, Port: r.WritesPort, Rank: -1})
		}
	}
	return list
}

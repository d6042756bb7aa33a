// Package haproxy runs HAProxy in front of a Patroni cluster. Clients choose a server by port: the leader (5000), any
// replica (5001), a synchronous replica (5002) or an asynchronous one (5003). HAProxy queries Patroni's REST API on
// each server for its role, so a failover needs no change here.
//
// A new configuration is validated before it replaces the old one, and is applied by a reload, which loses no
// connections. A reload also starts a newly installed binary, so even an upgrade disconnects no clients.
package haproxy

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "haproxy"

// Role is the section haproxy.
type Role struct {
	// The addresses that HAProxy listens on: IP addresses, or * for all IPv4 addresses. * also covers IPv6 if any of these
	// is an IPv6 address: the host's address, a virtual IP, or an ansible_host in the clients' networks. pgrun connects to
	// the first address in the list, which must be the host's own.
	Bind []string `yaml:"bind"`

	// The port that routes to the leader, the only server that accepts writes.
	WritesPort int `yaml:"writes_port"`
	// The port that routes to the replicas that lag less than max_lag; 0 turns it off. If a query needs rows that the
	// leader has vacuumed away, the replica cancels it after 30 s. With hot_standby_feedback: true in postgres.parameters
	// the leader keeps those rows, and its tables grow meanwhile.
	ReplicasPort int `yaml:"replicas_port"`
	// Routes replicas_port to the leader while no replica is available: in a single-host cluster, or when all replicas are
	// down or lagging. Reads then continue on the leader; false rejects them instead. The port does not enforce read-only
	// access, so a client that must never write needs a read-only database role.
	ReplicasFallback bool `yaml:"replicas_fallback"`
	// The port that routes to the synchronous replicas (in quorum mode, to the quorum replicas); 0 turns it off.
	SynchronousPort int `yaml:"synchronous_port"`
	// The port that routes to the asynchronous replicas that lag less than max_lag; 0 turns it off.
	AsynchronousPort int `yaml:"asynchronous_port"`
	// The port that routes to the leader's PostgreSQL without a pool, for migrations, dumps, LISTEN and psql; 0 turns it
	// off. It exists only if PgBouncer runs on the database hosts. Otherwise writes_port has no pool either.
	DirectPort int `yaml:"direct_port"`

	// The networks that may connect to this balancer's ports, in addition to the cluster's hosts; HAProxy rejects all
	// other connections before reading from them. The default is cluster.networks. PostgreSQL sees the balancer's address
	// instead of the client's, so the address rules in postgres.hba do not apply to these clients. A load balancer in
	// front of this one must be in one of the networks.
	ClientNetworks []netip.Prefix `yaml:"client_networks"`

	// The port of the statistics page and, at /metrics, of the Prometheus metrics. If the section pki is set, the port
	// uses TLS; otherwise it uses plain HTTP. The certificate is for haproxy.invalid, a name that no client connects to,
	// so your own Prometheus needs `server_name: haproxy.invalid`.
	StatisticsPort int `yaml:"statistics_port"`
	// The user of the statistics page.
	StatisticsUser string `yaml:"statistics_user"`
	// The password of the statistics page, of 8 bytes or more. Required, since the
	// page shows every address of the cluster. Without the section pki it crosses the
	// network in plain text.
	StatisticsPassword config.Secret `yaml:"statistics_password"`
	// The networks of the Prometheus servers, which may read /metrics without the password. The page itself always
	// requires the password, and only client_networks can reach it. Hosts in the group monitor need not be listed.
	MetricsNetworks []netip.Prefix `yaml:"metrics_networks"`

	// How far a replica may lag and still get new connections: bytes, or a number with kB, MB or GB; "" means no limit.
	// It keeps the connections that it has. The default tolerates a burst of writes and still keeps reads fresh.
	MaxLag string `yaml:"max_lag"`

	// The maximum number of clients per port, so that a flood of readers leaves room for writers. PostgreSQL accepts far
	// fewer. Each connection uses two file descriptors on the balancer, and one of about 54000 source ports towards the
	// server.
	MaxConnections int `yaml:"max_connections"`
	// How long a server may take to accept a connection before another is tried.
	ConnectTimeout time.Duration `yaml:"connect_timeout"`
	// How long a connection may be idle before it is closed, even while a statement runs. A day lets a long CREATE INDEX
	// finish and pools keep their connections; TCP keepalives detect dead peers within a minute.
	IdleTimeout time.Duration `yaml:"idle_timeout"`
	// How long the old process may keep running after a reload. It keeps its clients, but no longer checks the servers'
	// health.
	HardStopAfter time.Duration `yaml:"hard_stop_after"`

	// The package's version, as dpkg writes it; a trailing * is a glob. If it is unset, an installed version stays until
	// an upgrade, and a new host gets the newest.
	Version string `yaml:"version"`
}

// New returns the role with its defaults.
func New() runner.Role {
	return &Role{
		Bind:             []string{"*"},
		WritesPort:       5000,
		ReplicasPort:     5001,
		ReplicasFallback: true,
		SynchronousPort:  5002,
		AsynchronousPort: 5003,
		DirectPort:       defaultDirectPort,
		StatisticsPort:   7000,
		StatisticsUser:   "pgrun",
		MaxLag:           "100MB",
		MaxConnections:   2000,
		ConnectTimeout:   5 * time.Second,
		IdleTimeout:      24 * time.Hour,
		HardStopAfter:    30 * time.Minute,
	}
}

var (
	packageVersion = regexp.MustCompile(`^[A-Za-z0-9.+:~-]+\*?$`)
	userName       = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	lagSize        = regexp.MustCompile(`^([0-9]+(kB|MB|GB)?)?$`)
)

// Validate reports invalid settings. Every value that reaches the template is checked here against HAProxy's
// configuration syntax.
func (r *Role) Validate(v *runner.View) {
	r.validateBind(v)
	r.validateStatistics(v)
	r.validateLimits(v)
	r.validateServers(v)
	for i, network := range r.ClientNetworks {
		runner.Section[*cluster.Role](v).RefuseOpen(v, fmt.Sprintf("client_networks[%d]", i), network)
	}
	if r.Version != "" && !packageVersion.MatchString(r.Version) {
		v.Problem("version", "%q is not a package version: use dpkg's format, such as 3.0.11-1+deb13u3 or 3.0.*", r.Version)
	}
}

func (r *Role) validateBind(v *runner.View) {
	if len(r.Bind) == 0 {
		v.Problem("bind", "is empty: name the addresses to listen on, or * for all")
	}
	for i, host := range r.Bind {
		key := fmt.Sprintf("bind[%d]", i)
		if host == "*" {
			if len(r.Bind) > 1 {
				v.Problem(key, "\"*\" already covers all addresses: remove the other entries")
			}
			continue
		}
		if a, err := netip.ParseAddr(host); err != nil || a.Zone() != "" {
			v.Problem(key, "%q is neither an IP address nor *", host)
		}
	}
}

func (r *Role) validateStatistics(v *runner.View) {
	if !userName.MatchString(r.StatisticsUser) {
		v.Problem("statistics_user", "%q is not a user name: use letters, digits, dot, dash and underscore", r.StatisticsUser)
	}
	// a pooler on a database host reads the section, but needs no password
	if !r.StatisticsPassword.IsSet() && v.Host.In("balancers") {
		v.Problem("statistics_password", "is missing: the statistics page has no default password. "+
			"Set a password directly or by reference, as in statistics_password: !env HAPROXY_STATISTICS_PASSWORD")
	}
	for i, network := range r.MetricsNetworks {
		if network.Bits() == 0 {
			v.Warning(fmt.Sprintf("metrics_networks[%d]", i), "%s lets everybody read the metrics, "+
				"with the names and addresses of the servers: name the networks of the Prometheus servers", network)
		}
	}
}

// ValidateSecrets reports a password that is easily guessed, or that cannot be written in HAProxy's configuration.
func (r *Role) ValidateSecrets(v *runner.View) {
	if err := r.checkPassword(); err != nil {
		v.Problem("statistics_password", "%v", err)
	}
}

// checkPassword rejects a password that is too short or cannot be single-quoted in HAProxy's configuration. The check
// is repeated on the host.
func (r *Role) checkPassword() error {
	if strings.ContainsFunc(r.StatisticsPassword.Reveal(), func(c rune) bool {
		return c < 0x20 || c == 0x7f ||
			c == '\''
	}) {
		return errors.New("contains a single quote or a control character, which HAProxy's configuration cannot hold")
	}
	if short := r.StatisticsPassword.Short(); short != "" {
		return errors.New(short)
	}
	return nil
}

func (r *Role) validateLimits(v *runner.View) {
	if !lagSize.MatchString(r.MaxLag) {
		v.Problem("max_lag", "%q is not a size: use a number of bytes, or a number with kB, MB or GB, like 100MB", r.MaxLag)
	}
	if r.MaxConnections < 10 || r.MaxConnections > 50000 {
		v.Problem("max_connections", "%d is out of range: use a value from 10 to 50000", r.MaxConnections)
	}
	for _, d := range []struct {
		key      string
		value    time.Duration
		min, max time.Duration
	}{
		{"connect_timeout", r.ConnectTimeout, 100 * time.Millisecond, time.Minute},
		{"idle_timeout", r.IdleTimeout, 10 * time.Second, 20 * 24 * time.Hour},
		{"hard_stop_after", r.HardStopAfter, time.Second, 20 * 24 * time.Hour},
	} {
		if d.value < d.min || d.value > d.max {
			v.Problem(d.key, "%s is out of range: use a value from %s to %s", d.value, d.min, d.max)
		}
	}
}

func (r *Role) validateServers(v *runner.View) {
	type unfit struct{ why string }
	found := runner.PerCluster(v, unfit{}, func() unfit {
		if _, err := findServers(v); err != nil {
			return unfit{err.Error()}
		}
		return unfit{}
	})
	if found.why != "" {
		v.Problem("", "%s", found.why)
	}
	if v.Size("postgres") == 0 {
		v.Warning("", "the cluster %s has no host in the group postgres: there is nothing to route clients to", v.Cluster)
	}
}

// Package haproxy runs HAProxy in front of a Patroni cluster. Clients
// choose a server by port: the leader (5000), any replica (5001), a
// synchronous replica (5002) or an asynchronous one (5003). HAProxy asks
// Patroni's REST API on each server for its role, so a failover needs no
// change here.
//
// HAProxy checks a new configuration before it replaces the old one, and
// loads it by a reload, which loses no connection. A reload also runs a
// newly installed binary, so that even an upgrade drops nobody.
package haproxy

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "haproxy"

// Role is the section haproxy.
type Role struct {
	// The addresses that HAProxy listens on: IP addresses, or * for all of IPv4,
	// and all of IPv6 too if the host's address, a virtual IP or an ansible_host in
	// the clients' networks is of that kind.
	// pgrun itself connects to the first one, which must be the host's own.
	Bind []string `yaml:"bind"`

	// The port that leads to the leader, the only server that can write.
	WritesPort int `yaml:"writes_port"`
	// The port that leads to the replicas that lag less than max_lag; 0 turns it
	// off. A replica ends a query after 30 s if it needs rows that the leader has
	// vacuumed away. With hot_standby_feedback: true in postgres.parameters the
	// leader keeps them, and its tables grow meanwhile.
	ReplicasPort int `yaml:"replicas_port"`
	// Lets replicas_port lead to the leader while no replica serves: in a cluster
	// of one host, or when all replicas are away or lag. Reads then go on, and the
	// leader carries them; false refuses them instead. A client that must never
	// write needs a database role that cannot: the port does not ensure it.
	ReplicasFallback bool `yaml:"replicas_fallback"`
	// The port that leads to the synchronous replicas (in quorum mode, to those of
	// the quorum); 0 turns it off.
	SynchronousPort int `yaml:"synchronous_port"`
	// The port that leads to the asynchronous replicas that lag less than max_lag;
	// 0 turns it off.
	AsynchronousPort int `yaml:"asynchronous_port"`

	// The networks that may connect to the ports of this balancer, in addition to
	// the cluster's hosts; HAProxy rejects everybody else before it reads a byte.
	// The default is cluster.networks. PostgreSQL sees the balancer's address and
	// not the client's, so address rules of postgres.hba do not hold for clients
	// that come this way. A load balancer in front of this one must be in one of
	// the networks.
	ClientNetworks []netip.Prefix `yaml:"client_networks"`

	// The port of the statistics page and, below /metrics, of the metrics for
	// Prometheus. With the section pki it speaks TLS, with a certificate for
	// haproxy.invalid, a name that no client connects by: a Prometheus of your own needs
	// `server_name: haproxy.invalid`. Otherwise it speaks plain HTTP.
	StatisticsPort int `yaml:"statistics_port"`
	// The user of the statistics page.
	StatisticsUser string `yaml:"statistics_user"`
	// The password of the statistics page, of 8 bytes or more. Required, since the
	// page shows every address of the cluster. Without the section pki it crosses the
	// network in plain text.
	StatisticsPassword config.Secret `yaml:"statistics_password"`
	// The networks of the Prometheus servers, which may read /metrics without the
	// password. The page itself always wants it, and only client_networks reach
	// it. Hosts of the group monitor need not be named.
	MetricsNetworks []netip.Prefix `yaml:"metrics_networks"`

	// How far a replica may lag and still get reads: bytes, or a number with kB,
	// MB or GB; "" is no limit. The default is enough for a burst of writes, and
	// little enough that reads are fresh.
	MaxLag string `yaml:"max_lag"`

	// The most clients of each port, so that a flood of readers leaves room for
	// writers. PostgreSQL takes far fewer. Each connection costs two file
	// descriptors here, and a port of its own towards the server, of which there
	// are about 54000.
	MaxConnections int `yaml:"max_connections"`
	// How long a server may take to accept a connection before another is tried.
	ConnectTimeout time.Duration `yaml:"connect_timeout"`
	// How long nothing may be sent on a connection before it is closed, even while
	// a statement runs. A day lets a long CREATE INDEX end and pools keep their
	// connections; TCP keepalives find dead peers within a minute.
	IdleTimeout time.Duration `yaml:"idle_timeout"`
	// The longest life of the old process after a reload. It keeps its clients,
	// but no longer checks the servers' health.
	HardStopAfter time.Duration `yaml:"hard_stop_after"`

	// The package's version, as dpkg writes it; a trailing * is a glob. Without
	// one, an installed version stays until an upgrade, and a new host gets the
	// newest.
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

// Validate reports problems of the section. Whatever reaches the template is
// checked here against the grammar of HAProxy's configuration.
func (r *Role) Validate(v *runner.View) {
	r.validateBind(v)
	r.validateStatistics(v)
	r.validateLimits(v)
	r.validateServers(v)
	for i, network := range r.ClientNetworks {
		runner.Section[*cluster.Role](v).RefuseOpen(v, fmt.Sprintf("client_networks[%d]", i), network)
	}
	if r.Version != "" && !packageVersion.MatchString(r.Version) {
		v.Problem("version", "%q is not a package version: write it as dpkg does, like 3.0.11-1+deb13u3 or 3.0.*", r.Version)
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
				v.Problem(key, "* is all addresses: leave the others out")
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
	if !r.StatisticsPassword.IsSet() && v.Host.In("balancers") { // a pooler beside the server only reads the section
		v.Problem("statistics_password", "is missing: the statistics page has no default password. Write it, "+
			"or say where it is: statistics_password: !env HAPROXY_STATISTICS_PASSWORD")
	}
	for i, network := range r.MetricsNetworks {
		if network.Bits() == 0 {
			v.Warning(fmt.Sprintf("metrics_networks[%d]", i), "%s lets everybody read the metrics, "+
				"with the names and addresses of the servers: name the networks of the Prometheus servers", network)
		}
	}
}

// ValidateSecrets reports a password that is easily guessed, or that HAProxy's
// configuration cannot carry.
func (r *Role) ValidateSecrets(v *runner.View) {
	if err := r.checkPassword(); err != nil {
		v.Problem("statistics_password", "%v", err)
	}
}

// checkPassword finds what HAProxy's configuration cannot carry in single
// quotes, and what is too short. The host looks at it again.
func (r *Role) checkPassword() error {
	if strings.ContainsFunc(r.StatisticsPassword.Reveal(), func(c rune) bool {
		return c < 0x20 || c == 0x7f ||
			c == '\''
	}) {
		return errors.New("holds a single quote or a control character, which HAProxy's configuration cannot carry")
	}
	if short := r.StatisticsPassword.Short(); short != "" {
		return errors.New(short)
	}
	return nil
}

func (r *Role) validateLimits(v *runner.View) {
	if !lagSize.MatchString(r.MaxLag) {
		v.Problem("max_lag", "%q is not a size: write bytes, or a number with kB, MB or GB, like 100MB", r.MaxLag)
	}
	if r.MaxConnections < 10 || r.MaxConnections > 50000 {
		v.Problem("max_connections", "%d is out of range: write 10 to 50000", r.MaxConnections)
	}
	for _, d := range []struct {
		key        string
		value      time.Duration
		least, top time.Duration
	}{
		{"connect_timeout", r.ConnectTimeout, 100 * time.Millisecond, time.Minute},
		{"idle_timeout", r.IdleTimeout, 10 * time.Second, 20 * 24 * time.Hour},
		{"hard_stop_after", r.HardStopAfter, time.Second, 20 * 24 * time.Hour},
	} {
		if d.value < d.least || d.value > d.top {
			v.Problem(d.key, "%s is out of range: write %s to %s", d.value, d.least, d.top)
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
		v.Warning("", "the cluster %s has no host in the group postgres: there is nothing to lead clients to", v.Cluster)
	}
}

// Shares returns what a role needs to know to give this balancer virtual addresses.
func (r *Role) Shares(by virtual.Mover, addresses []virtual.Address, on string) virtual.Wanted {
	return virtual.Wanted{By: by, Addresses: addresses, Interface: on, Bind: r.Bind, Page: r.StatisticsPort}
}

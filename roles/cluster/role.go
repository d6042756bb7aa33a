// Package cluster holds what all roles of a cluster need to know. Its actions
// stop, start and remove the services of all roles.
package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "cluster"

// Role holds the settings that all hosts of a cluster share.
type Role struct {
	// The cluster's name: Patroni's scope, etcd's token, and part of directory names. Hosts with the same name belong to
	// one cluster. The name cannot change once the cluster exists.
	Name string `yaml:"name" placement:"cluster"`
	// The major version of PostgreSQL. The default is the version in Debian 13, which has been in use for more than a
	// year. Changing it does not upgrade an existing cluster; major-upgrade.yml does.
	PostgresVersion int `yaml:"postgres_version"`
	// The networks whose clients may connect to PostgreSQL with a password; they
	// become lines of pg_hba.conf. Without any, only the cluster's own hosts can
	// connect.
	Networks []netip.Prefix `yaml:"networks"`
	// Allows a network that matches every address, such as 0.0.0.0/0, here, in postgres.hba and in
	// haproxy.client_networks. Anyone can then try passwords.
	OpenToAll bool `yaml:"open_to_all"`
	// Whether site.yml may restart services: `allow` or `postpone`. With `postpone`, site.yml applies changes and reloads
	// services, but only lists the pending restarts; `pgrun restart.yml` performs them. --no-restart does the same for one
	// run. The default is `allow`, since a setting that is written but not in effect is a surprise at the next failover.
	Restarts string `yaml:"restarts"`
	// Whether site.yml refuses a cluster that has no repository for backups. With false, deleted or damaged data may be
	// lost for good. A cluster that has a repository is backed up either way.
	RequireBackups bool `yaml:"require_backups"`
	// Lets one machine keep the backups of several clusters. Set it on one host of the group backup, which becomes the
	// guest. The value names the owner: another cluster's backup host that has the same address. The owner manages the
	// packages, the firewall and all other settings of the machine. The guest has its own user, certificates and services.
	// It needs its own pgbackrest.port and pgbackrest.folder and, if it is monitored, its own pgmonitor.node_port.
	GuestOf string `yaml:"guest_of" placement:"owner"`
	// The minimum number of hosts in each group, such as {etcd: 3, postgres: 3, balancers: 2}. While the inventory has
	// fewer, site.yml changes nothing and a booting instance waits. Required if the hosts come from EC2, because EC2 may
	// list only some of them; the listed hosts would then bootstrap their own cluster, or lock the others out. Lower the
	// number when you remove a host permanently.
	Expected Counts `yaml:"expected"`
	// This host's location: a data centre or region that can be lost as a whole. The default is the region for a host from
	// EC2, and none for others. Either all hosts of a cluster have a site or none has. See
	// docs/topologies.md#several-sites.
	Site string `yaml:"site" placement:"site"`
	// The site where the leader should be. Its members bootstrap a new cluster, and are preferred in a failover over
	// equally fit members. A healthy leader at another site is not moved, but `pgrun status` reports it.
	PreferredSite string `yaml:"preferred_site"`
	// Makes a new cluster a standby cluster, which follows a source and accepts no writes. The value is the name of
	// another cluster in the inventory, or postgresql://HOST:PORT for a server that pgrun does not manage. The URI may
	// have several hosts, and ?sslmode=prefer, require or verify-full. The key sets only the initial roles: after a
	// switchover or failover, the two clusters keep their new roles. See docs/regions.md.
	StandbyOf string `yaml:"standby_of" placement:"source"`
	// The CA certificate with which to verify the server in standby_of, in PEM, or !file with its path. Use it with
	// sslmode=verify-full.
	StandbyCACertificate config.Text `yaml:"standby_ca_certificate"`
	// Allows adopting a server in standby_of that sorts text differently, because it uses musl or another version of glibc
	// or ICU. The switchover then rebuilds the indexes on text before it admits clients; until then, queries on the
	// standby cluster may miss rows. By default such a source is refused. See docs/adoption.md.
	StandbyReindex bool `yaml:"standby_reindex"`
	// `cis` changes pgrun's defaults to those of the CIS benchmark for PostgreSQL, and loads pgaudit. Your own settings
	// still win. Turning it on or off restarts the servers, one at a time. The default is `none`, since clients then need
	// TLS 1.3, and new roles a grant on the schema public. See docs/security.md#audit-and-hardening.
	Hardening string `yaml:"hardening" config:"onoff"`
	// The findings of `pgrun audit` that you accept, each with its reason: {"6.7": FIPS is not required here}. They are
	// still listed, but no longer open. A waiver applies to the hosts that have it.
	AuditWaivers map[string]string `yaml:"audit_waivers"`
}

// PostponesRestarts reports whether restarts wait for an operator.
func (r *Role) PostponesRestarts() bool { return r.Restarts == "postpone" }

// Published holds the settings that other hosts compare with their own.
type Published struct {
	PostgresVersion int
	Networks        []netip.Prefix // sorted, without duplicates
	Expected        Counts         `json:",omitempty"`
	PreferredSite   string         `json:",omitempty"`
	StandbyOf       string         `json:",omitempty"`
	Hardened        bool           `json:",omitempty"`
}

// New returns the role with its default settings.
func New() runner.Role {
	return &Role{Name: "main", PostgresVersion: 17, Restarts: "allow", RequireBackups: true}
}

// BaseRole makes built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// clusterName matches names that are safe in a path, a unit name, Patroni's scope and an etcd token.
var clusterName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$`)

// maxGuestName is the longest name that a guest's cluster may have. systemd allows 31 characters in a user name, and
// the rest is needed for a role's prefix.
const maxGuestName = 17

// Validate reports invalid settings, and those that differ between the cluster's hosts.
func (r *Role) Validate(v *runner.View) {
	if !clusterName.MatchString(r.Name) {
		v.Problem("name", "%q is not a valid cluster name: use up to 50 lower-case letters, digits and hyphens, and begin "+
			"and end with a letter or digit", r.Name)
	}
	if r.PostgresVersion < versions.OldestPostgres || r.PostgresVersion > versions.NewestPostgres {
		v.Problem("postgres_version", "PostgreSQL %d is not supported: choose %d to %d", r.PostgresVersion,
			versions.OldestPostgres, versions.NewestPostgres)
	}
	if r.Restarts != "allow" && r.Restarts != "postpone" {
		v.Problem("restarts", "%q is neither allow nor postpone", r.Restarts)
	}
	if r.GuestOf != "" && len(r.Name) > maxGuestName {
		v.Problem("guest_of", "the name %s is too long for a guest (a host on another cluster's machine). A guest's system "+
			"user names have room for only %d characters of cluster.name: "+
			"give this cluster a backup host of its own", r.Name, maxGuestName)
	}
	r.validateNetworks(v)
	r.validateSite(v)
	r.validatePreferredSite(v)
	r.validatePeers(v)
	r.validateExpected(v)
	r.validateStandby(v)
	r.validateHardening(v)
	r.validateWaivers(v)
}

func (r *Role) validateNetworks(v *runner.View) {
	for i, network := range r.Networks {
		key := fmt.Sprintf("networks[%d]", i)
		switch {
		case network != network.Masked():
			v.Problem(key, "%s has host bits set: use %s", network, network.Masked())
		default:
			r.RefuseOpen(v, key, network)
		}
	}
}

// RefuseOpen refuses a network that matches every address, unless open_to_all is set.
func (r *Role) RefuseOpen(v *runner.View, key string, network netip.Prefix) {
	if network.Bits() == 0 && !r.OpenToAll {
		v.Problem(key, "%s lets the whole world try passwords: list only the clients' networks, "+
			"or set cluster.open_to_all: true", network)
	}
}

// validatePeers compares this host's cluster settings with those of the other database hosts. A difference would go
// unnoticed until the next leader change, and then break clients or replicas.
func (r *Role) validatePeers(v *runner.View) {
	if _, serves := v.Host.Door(runner.DoorServer); !serves {
		return
	}
	for _, p := range v.ServersUnlike(Name) {
		other, ok := runner.Published[Published](p, Name)
		if !ok {
			continue
		}
		if other.PostgresVersion != r.PostgresVersion {
			v.Problem("postgres_version", "is %d here and %d on %s: all database hosts must run the same major version",
				r.PostgresVersion, other.PostgresVersion, p.Name)
		}
		if networks := r.sortedNetworks(); !slices.Equal(networks, other.Networks) {
			v.Problem("networks", "is %v here and %v on %s: some clients would be rejected after a leader change",
				networks, other.Networks, p.Name)
		}
		if other.PreferredSite != r.PreferredSite {
			v.Problem("preferred_site", "is %q here and %q on %s: set it once for all hosts of the cluster",
				r.PreferredSite, other.PreferredSite, p.Name)
		}
	}
}

func (r *Role) sortedNetworks() []netip.Prefix {
	return slices.Compact(slices.SortedFunc(slices.Values(r.Networks), netip.Prefix.Compare))
}

// Publish shares this host's settings with the other hosts.
func (r *Role) Publish(*runner.View) any {
	return Published{
		PostgresVersion: r.PostgresVersion, Networks: r.sortedNetworks(), Expected: r.Expected,
		PreferredSite: r.PreferredSite,
		StandbyOf:     r.StandbyOf,
		Hardened:      r.IsHardened(),
	}
}

// Apply only takes a removed host back: this role holds settings for other roles to read.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	return downtime.ForgetRemoval(ctx, t)
}

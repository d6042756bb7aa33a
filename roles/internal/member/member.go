// Package member holds what all operations on a Patroni member share: how to reach it, its timeouts, and how to read
// the cluster state from it and from etcd.
package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Member holds the settings from the section patroni that are needed to reach a member and check its health.
type Member struct {
	Timing            Timing
	Namespace         string
	RestPort          int
	RestapiPassword   config.Secret
	SuperuserPassword config.Secret
	// StrictReplicas is how many replicas synchronous_mode_strict requires for a commit, or 0.
	StrictReplicas int
	LoseUnlogged   census.Expendable
	// Gate returns the conditions for taking a member out of service.
	Gate func(*runner.View) health.Gate
}

// Paths returns where PostgreSQL has its files on this host.
func Paths(v *runner.View) postgres.Paths {
	return runner.Section[*postgres.Role](v).Paths(Major(v), v.Cluster)
}

// Major returns the major version of PostgreSQL.
func Major(v *runner.View) int { return runner.Section[*cluster.Role](v).PostgresVersion }

// Server returns a client for this host's PostgreSQL.
func Server(v *runner.View) postgres.Server { return postgres.Wanted(v).Server() }

// API returns a member's REST API, with the password for modifying requests.
func (m Member) API(p runner.Peer) rest.API {
	api := rest.Of(p)
	api.Password = m.RestapiPassword
	return api
}

// Kit returns the steps on this host's Patroni.
func (m Member) Kit(t *runner.Target) patronikit.Kit {
	k := patronikit.For(t)
	k.Password, k.Prefix, k.Loop = m.RestapiPassword, m.Prefix(t.View), m.Timing.Loops(1)
	return k
}

// Address returns the address of a host's REST API.
func (m Member) Address(v *runner.View, host netip.Addr) runner.Address {
	return runner.Section[*pki.Role](v).Address(host, m.RestPort)
}

// Probe returns the probe that writes through the balancers, and masks its password in the output.
func (m Member) Probe(t *runner.Target) *probe.Probe {
	p := &probe.Probe{
		Server: Server(t.View), Endpoints: probe.Endpoints(t.View),
		Password: ProbePassword(m.SuperuserPassword, t.View), File: probe.File(t.Cluster),
	}
	t.Hide(p.Password.Reveal())
	return p
}

// ProbePassword returns the password of the database role that makes test writes. A cluster and its standby cluster use
// the same password.
func ProbePassword(superuser config.Secret, v *runner.View) config.Secret {
	return probe.Password(superuser, min(v.Cluster, cmp.Or(v.Partner().Name, v.Cluster)))
}

// Packages returns Patroni's packages, with an apt hold. The etcd client is listed explicitly, because apt could
// satisfy Patroni's dependency with the client of any other DCS.
func Packages() apt.Packages {
	return apt.Packages{Names: []string{"patroni", "python3-etcd"}, Hold: true,
		Services: []string{"patroni", "postgresql"}}
}

// Names returns the names of the hosts in the group postgres.
func Names(v *runner.View) []string {
	return lists.Map(v.Group("postgres"), func(p runner.Peer) string { return p.Name })
}

// InService returns the names of the members, except those that an unfinished procedure keeps stopped.
func InService(v *runner.View) []string {
	var names []string
	for p := range v.Each("postgres") {
		if !p.Parked {
			names = append(names, p.Name)
		}
	}
	return names
}

// SortedNames returns the keys of a map in order.
func SortedNames[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Switchover returns the change that moves leadership to one of the candidates. The shown argument is the leader's name
// as printed in messages.
func (m Member) Switchover(through runner.Peer, leader, shown string, candidates []string) *modules.Change {
	to := strings.Join(candidates, " or ")
	object := "from " + shown + " to " + to
	if len(candidates) > 1 { // the label is fixed before the new leader is known
		object = "from " + shown + " to a replica"
	}
	return &modules.Change{
		Summary: "from " + shown + " to " + to, Deadline: 5 * time.Minute,
		Label:  modules.Verb("switch over").Of(object),
		Before: []byte("leader: " + shown + "\n"), After: []byte("leader: " + to + "\n"),
		Apply: func(ctx context.Context, h modules.Host) error {
			return m.API(through).Switchover(ctx, h, leader, candidates)
		},
	}
}

// Configured reads Patroni's configuration file. It returns an empty configuration if the file does not exist.
func Configured(ctx context.Context, r modules.Reader) (conf.Own, error) {
	own, err := conf.Read(ctx, r)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return own, err
}

// FromBackup is the replica creation method that restores a backup. It is configured only while a role archives the
// WAL.
const FromBackup = "from_backup"

// MostShown is the maximum number of names that a message lists.
const MostShown = 20

// Key is the entry that a member writes about itself in etcd in each HA loop. It expires with its lease, ttl seconds
// after Patroni exits.
type Key struct {
	Lease api.Lease `json:"-"` // 0 means no lease: the key was written by hand or by another version
	State string    `json:"state"`
	Role  string    `json:"role"`
	API   string    `json:"api_url"` // its REST API
}

// Keys returns the keys of the members in etcd, by name.
func (m Member) Keys(ctx context.Context, send api.Sender, v *runner.View) (map[string]Key, error) {
	prefix := m.Prefix(v) + "members/"
	list, err := api.Of(v, send).List(ctx, []byte(prefix))
	if err != nil {
		return nil, fmt.Errorf("cannot read Patroni's members in etcd: %w", err)
	}
	keys := map[string]Key{}
	for _, kv := range list {
		key := Key{}
		_ = json.Unmarshal(kv.Value, &key) // a key that Patroni did not write has no fields
		key.Lease = kv.Lease
		keys[strings.TrimPrefix(string(kv.Key), prefix)] = key
	}
	return keys, nil
}

// Prefix returns the prefix of the cluster's keys in etcd.
func (m Member) Prefix(v *runner.View) string { return m.Namespace + "/" + v.Cluster + "/" }

// Named returns the name of the member that the operator specified. A member whose name is not a valid host name is
// specified by a digest of that name (see naming.Handle).
func Named(given string, names []string) string {
	for _, name := range names {
		if naming.Handle(name) == given {
			return name
		}
	}
	return given
}

// HostIn returns the address in a member key's API URL, or why it is not a valid host address.
func HostIn(api string) (ip netip.Addr, why string) {
	u, err := url.Parse(api)
	if err != nil || api == "" {
		return ip, "its key has no address"
	}
	ip, err = netip.ParseAddr(u.Hostname())
	if err != nil || ip.Zone() != "" || ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsMulticast() ||
		ip.IsUnspecified() {
		return ip, "its key has the address " + naming.Shown(u.Hostname()) + ", which is not a valid host address"
	}
	return ip, ""
}

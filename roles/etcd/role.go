// Package etcd sets up and maintains the etcd cluster in which Patroni keeps its leader key. etcd also holds the
// maintenance lock, which lets only one host at a time interrupt a service.
//
// A member without data bootstraps a new cluster, joins a cluster that already lists it, or waits to be added by the
// "replace" action. pgrun never decides this from the inventory alone: it queries the other members each time.
package etcd

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/etcd/turn"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry, and of its inventory group.
const Name = "etcd"

// Role is an etcd member.
type Role struct {
	// The member's data directory. The default is /var/lib/etcd/<cluster>. A dedicated disk, or at least one that syncs
	// within 10 ms, keeps the leadership stable. System directories (/etc, /home, /var ...) and directories with other
	// content are refused.
	DataDir string `yaml:"data_dir" config:"folder"`
	// The port for clients, on the host's address and on 127.0.0.1. It must be the
	// same on all members. The default is etcd's own.
	ClientPort int `yaml:"client_port"`
	// The peer port, on the host's address only. It is part of a member's identity, so it cannot change once the member
	// has data.
	PeerPort int `yaml:"peer_port"`
	// The port for metrics, used if the cluster has a host in the group monitor and pki.members is true. In that case the
	// client port requires a certificate, and such a certificate would also let the monitor hosts change the leader. The
	// metrics port uses plain HTTP and exposes only numbers, no keys or values. If the firewall is enabled, only the
	// monitor hosts can reach it. Monitor hosts of another cluster (pgmonitor.watched_by) use this port even without
	// pki.members.
	MetricsPort int `yaml:"metrics_port"`
	// The heartbeat interval in milliseconds: about the round-trip time between members. 0 means etcd's default of 100,
	// which suits one data centre. If the members span several sites (cluster.site) and election_timeout is 0 too, it
	// means 200.
	HeartbeatInterval int `yaml:"heartbeat_interval"`
	// The milliseconds without a heartbeat after which the members elect a new leader: at least 5 heartbeats, preferably
	// 10. Patroni cannot write to etcd during that time. It must be the same on all members. 0 means etcd's default of
	// 1000, or 2000 if the members span several sites and heartbeat_interval is 0 too.
	ElectionTimeout int `yaml:"election_timeout"`
	// How long old revisions of keys are kept. Patroni needs none; an hour is enough to investigate an incident.
	CompactionRetention time.Duration `yaml:"compaction_retention"`
	// The maximum size of the database, in MiB. When it is full, etcd rejects writes. etcd's authors recommend at most 8
	// GiB. Patroni uses a few MiB, so the limit matters only if something else fills etcd.
	QuotaMB int `yaml:"quota_mb"`
	// The minimum log level: debug, info, warn or error.
	LogLevel string `yaml:"log_level"`
	// Members to leave out when a new cluster is bootstrapped, for when pgrun cannot verify that they have no data. By
	// listing a member you declare that any data on it is not needed. It joins later, through the `replace` action. Remove
	// the names once the cluster runs.
	BootstrapWithout []string `yaml:"bootstrap_without"`

	recovery *recovery // kept between the plays of recover-quorum.yml; nil on a host without data
	rebuild  *rebuild  // kept between the plays of rebuild-etcd.yml
}

// New returns the etcd role with its default settings.
func New() runner.Role {
	return &Role{
		ClientPort: 2379, PeerPort: 2380, MetricsPort: 2381,
		CompactionRetention: time.Hour, QuotaMB: 8192, LogLevel: "info",
	}
}

// Publish gives the other hosts this member's addresses.
func (r *Role) Publish(v *runner.View) any {
	secured := runner.Section[*pki.Role](v)
	client, peer := secured.Address(v.Host.Address, r.ClientPort), secured.Address(v.Host.Address, r.PeerPort)
	return r.withTiming(v, api.Published{Client: client, Peer: peer, DataDir: r.dataDir(v)})
}

// Claims returns the resources that the member uses on its host. The client port is open to all groups, because every
// host takes the maintenance lock in etcd.
func (r *Role) Claims(v *runner.View) runner.Claims {
	claims := runner.Claims{
		Ports: []runner.Port{
			{Number: r.ClientPort, Key: "client_port", What: "etcd for its clients", Unit: unit, Groups: []string{"all"}},
			{Number: r.PeerPort, Key: "peer_port", What: "etcd for its members", Unit: unit, Groups: []string{Name}},
		},
		Folders:  []string{r.dataDir(v)},
		Units:    []string{unit},
		Packages: aptPackages().Names,
	}
	if runner.Section[*pki.Role](v).Between() {
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: "etcd", Client: true}}
	}
	if v.Monitored() {
		address := r.metricsAddress(v)
		claims.Metrics = []runner.Endpoint{{Job: Name, Address: address}}
		if address.Port() != r.ClientPort {
			claims.Ports = append(claims.Ports, runner.Port{Number: r.MetricsPort, Key: "metrics_port", What: "etcd's metrics", Unit: unit, Groups: []string{runner.Monitors}})
		}
	}
	return claims
}

// hasMetricsPort reports whether etcd serves metrics on a separate port. That keeps monitor hosts away from the client
// port, where they could overwrite Patroni's leader key.
func hasMetricsPort(v *runner.View) bool {
	return runner.Section[*pki.Role](v).Between() || len(v.Watch.By) > 0
}

// metricsAddress returns the address that the monitor hosts scrape.
func (r *Role) metricsAddress(v *runner.View) runner.Address {
	if hasMetricsPort(v) {
		return runner.HTTP(v.Host.Address, r.MetricsPort)
	}
	return runner.HTTP(v.Host.Address, r.ClientPort)
}

// Installation returns the module that installs etcd's packages.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if err := newMember(r, o.View).checkHost(ctx, o); err != nil {
		return nil, err
	}
	installation := aptPackages()
	u, err := o.Unit(ctx, unit)
	// On a first installation, a drop-in keeps etcd from starting until Apply has set it up. Otherwise a reboot would let
	// the packaged unit bootstrap a separate cluster. An existing unit is left alone, whoever installed it.
	if err == nil && u.LoadState == "not-found" {
		installation.Preseed = map[string]string{dropIn: "# Written by pgrun, until it sets etcd up.\n[Unit]\nAssertPathExists=!/\n"}
	}
	return installation, err
}

func (r *Role) dataDir(v *runner.View) string {
	if r.DataDir != "" {
		return r.DataDir
	}
	return "/var/lib/etcd/" + v.Cluster
}

// Apply makes the host a running member, or reports what prevents that.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if !t.Host.In(Name) {
		return nil
	}
	return newMember(r, t.View).apply(ctx, t)
}

// TakeTurn waits until this host holds the cluster's maintenance lock.
func (r *Role) TakeTurn(ctx context.Context, t *runner.Target, h modules.Host, what string, rank int,
) (context.Context, runner.Turn, error) {
	return turn.Take(ctx, t, clientOf(h.Send, nearestFirst(t.View)), what, rank)
}

// stateReadTimeout limits reading the procedure state. It allows for one member that hangs, plus a query to the next.
const stateReadTimeout = api.ShortDeadline + time.Second

// Journal returns the state of the cluster's unfinished procedure, such as a restore, or nil if there is none.
func (r *Role) Journal(ctx context.Context, o *runner.Observer, quorum bool) (*runner.Journal, error) {
	ctx, cancel := context.WithTimeout(ctx, stateReadTimeout)
	defer cancel()
	now, _ := checkmode.Now(o.Reader) // check mode's reader would treat a member as unreachable after one slow response
	etcd := clientOf(now.Get, nearestFirst(o.View))
	if quorum {
		etcd.Deadline = api.ShortDeadline
		return journalkey.Read(ctx, etcd, o.View)
	}
	return journalkey.Glance(ctx, etcd, o.View)
}

// nearestFirst returns the members, starting with the member on this host.
func nearestFirst(v *runner.View) []founding.Member {
	members := membersOf(v)
	slices.SortStableFunc(members, func(a, b founding.Member) int {
		switch v.Host.Name {
		case a.Name:
			return -1
		case b.Name:
			return 1
		}
		return 0
	})
	return members
}

var (
	_ runner.Publisher       = (*Role)(nil)
	_ platform.TurnKeeper    = (*Role)(nil)
	_ platform.JournalKeeper = (*Role)(nil)
)

// Validate reports settings that would keep the cluster from starting or make it unsafe.
func (r *Role) Validate(v *runner.View) {
	r.validateDataDir(v)
	r.validateTimes(v)
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, r.LogLevel) {
		v.Problem("log_level", "%q is not a log level: use \"debug\", \"info\", \"warn\" or \"error\"", r.LogLevel)
	}
	if r.QuotaMB < 16 {
		v.Problem("quota_mb", "%d MiB is too small: etcd needs at least 16", r.QuotaMB)
	}
	r.validateMembers(v)
}

func (r *Role) validateDataDir(v *runner.View) {
	if r.DataDir == "" {
		return
	}
	if !path.IsAbs(r.DataDir) || path.Clean(r.DataDir) != r.DataDir {
		v.Problem("data_dir", "%q is not a clean absolute path", r.DataDir)
	} else if why := datadir.SystemFolder(r.DataDir); why != "" {
		v.Problem("data_dir", "%s", why)
	}
	if strings.ContainsAny(r.DataDir, " \t\n%\"'\\") {
		v.Problem("data_dir", "%q has a character with a special meaning in unit files", r.DataDir)
	}
}

func (r *Role) validateTimes(v *runner.View) {
	t := r.raftTiming(v)
	if t.HeartbeatInterval < 10 || t.HeartbeatInterval > 5000 {
		v.Problem("heartbeat_interval", "%d ms is not between 10 and 5000", t.HeartbeatInterval)
	}
	if t.ElectionTimeout < 5*t.HeartbeatInterval {
		v.Problem("election_timeout", "%d ms is less than 5 heartbeats of %d ms: etcd refuses it",
			t.ElectionTimeout, t.HeartbeatInterval)
	}
	if t.ElectionTimeout > 50000 {
		v.Problem("election_timeout", "%d ms is more than the 50000 that etcd accepts", t.ElectionTimeout)
	}
	if r.CompactionRetention < time.Minute {
		v.Problem("compaction_retention", "%s is too short: use at least 1m", r.CompactionRetention)
	}
}

var memberName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

func (r *Role) validateMembers(v *runner.View) {
	if !v.Host.In(Name) {
		return
	}
	if !memberName.MatchString(v.Host.Name) {
		v.Problem("", "the host's name %q cannot name an etcd member: use letters, digits, dots and hyphens", v.Host.Name)
	}
	if v.Host.Name == v.First(Name).Name { // once for the cluster
		warnMemberCount(v, membersOf(v))
	}
	validateEqualTiming(v)
	for i, name := range r.BootstrapWithout {
		if !v.Has(Name, name) {
			v.Problem("bootstrap_without["+strconv.Itoa(i)+"]", "%q is not a host in group etcd of this cluster", name)
		}
	}
	if n := len(r.BootstrapWithout); n > 0 && n >= v.Size(Name) {
		v.Problem("bootstrap_without", "names all members: at least one must bootstrap the cluster")
	}
	mine := runner.HTTP(v.Host.Address, r.ClientPort).Port()
	type clientPort int
	for _, p := range runner.Unlike(v, clientPort(mine), func(p runner.Peer) bool {
		known, _ := api.PublishedBy(p)
		return known.Client.IsValid() && known.Client.Port() != mine
	}) {
		known, _ := api.PublishedBy(p)
		v.Problem("client_port", "is %d here but %d on %s: use the same port on all members",
			r.ClientPort, known.Client.Port(), p.Name)
	}
}

func warnMemberCount(v *runner.View, members []founding.Member) {
	switch {
	case len(members) == 1:
		v.Warning("", "the cluster has one etcd member: when %s stops, no failover is possible; use three", members[0].Name)
	case len(members)%2 == 0:
		v.Warning("", "%d etcd members survive only as many failures as %d: use an odd number", len(members), len(members)-1)
	case len(members) > 7:
		v.Warning("", "%d etcd members make every write slower: 3 or 5 are enough", len(members))
	}
}

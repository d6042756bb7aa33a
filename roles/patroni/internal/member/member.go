// Package member has what all work on a member of Patroni needs: how it is reached, how long it may take, and what
// it and etcd say of the cluster.
package member

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Member is what the section patroni says of how a member is reached and judged.
type Member struct {
	Timing            Timing
	Namespace         string
	RestPort          int
	RestapiPassword   config.Secret
	SuperuserPassword config.Secret
	// Gate returns the conditions for taking a member out.
	Gate func(*runner.View) health.Gate
}

// Paths returns where PostgreSQL has its files on this host.
func Paths(v *runner.View) postgres.Paths {
	return runner.Section[*postgres.Role](v).Paths(Major(v), v.Cluster)
}

// Major returns the major version of PostgreSQL.
func Major(v *runner.View) int { return runner.Section[*cluster.Role](v).PostgresVersion }

// Server returns how this host's PostgreSQL is asked.
func Server(v *runner.View) postgres.Server {
	paths, port := Paths(v), runner.Section[*postgres.Role](v).Port
	return postgres.Server{Bin: paths.Bin, Data: paths.Data, Socket: paths.Socket, Port: port, Major: Major(v)}
}

// API returns a member's REST API with the password for calls that change
// something.
func (m Member) API(p runner.Peer) rest.API {
	api := rest.Of(p)
	api.Password = m.RestapiPassword
	return api
}

// Address is where the REST API of a host answers.
func (m Member) Address(v *runner.View, host netip.Addr) runner.Address {
	return runner.Section[*pki.Role](v).Address(host, m.RestPort)
}

// Probe returns what writes through the balancers, and hides its password.
func (m Member) Probe(t *runner.Target) *probe.Probe {
	p := &probe.Probe{
		Server: Server(t.View), Endpoints: probe.Endpoints(t.View),
		Password: probe.Password(m.SuperuserPassword, t.Cluster), File: probe.File(t.Cluster),
	}
	t.Hide(p.Password.Reveal())
	return p
}

// Packages returns Patroni's packages, held. Patroni depends on the client of any
// one store, so etcd's is named.
func Packages() apt.Packages {
	return apt.Packages{Names: []string{"patroni", "python3-etcd"}, Hold: true, Services: []string{"patroni", "postgresql"}}
}

// Names returns those of the group postgres.
func Names(v *runner.View) []string {
	var names []string
	for _, p := range v.Group("postgres") {
		names = append(names, p.Name)
	}
	return names
}

// SortedNames returns the keys of a map in order.
func SortedNames[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Switchover returns the change by which a leader hands over to one of the candidates. shown is its name in messages.
func (m Member) Switchover(through runner.Peer, leader, shown string, candidates []string) *modules.Change {
	to := strings.Join(candidates, " or ")
	return &modules.Change{
		Summary: "from " + shown + " to " + to, Deadline: 5 * time.Minute,
		Before: []byte("leader: " + shown + "\n"), After: []byte("leader: " + to + "\n"),
		Apply: func(ctx context.Context, h modules.Host) error {
			return m.API(through).Switchover(ctx, h, leader, candidates)
		},
	}
}

// Configured reads the configuration on the host. Without one, it is empty.
func Configured(ctx context.Context, r modules.Reader) (conf.Own, error) {
	own, err := conf.Read(ctx, r)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return own, err
}

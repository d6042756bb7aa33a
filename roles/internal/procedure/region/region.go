// Package region makes a cluster the standby of another cluster, or of a server that pgrun does not manage, and changes
// which of the two accepts writes. See docs/regions.md.
//
// Each cluster records in Patroni's dynamic configuration whether it is the standby (rest.Side). A cluster changes only
// its own record, and reads its partner's record through the partner's REST API.
package region

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/procedure/census"
	"github.com/pgrun/pgrun/runner"
)

// Region holds what the region procedures need from the patroni section.
type Region struct {
	member.Member
	ReplicationPassword config.Secret
	LoseSlots           []string
	// Unused refuses if clients would lose more than their connections.
	Unused func(context.Context, *runner.Observer) error
	// Bootstrap returns the dynamic configuration of a new cluster, with nil for the defaults that it removes.
	Bootstrap func(context.Context, *runner.Observer) (settings.Map, error)
	// Lead performs the leader's tasks of site.yml.
	Lead func(context.Context, *runner.Target) error
	// OwnObjects creates, on a primary, the roles and functions that pgrun and PgBouncer need to log in.
	OwnObjects func(context.Context, *runner.Target) error
	// LogicalSlots are the permanent logical slots in the inventory.
	LogicalSlots []member.LiveSlot
	Run          *Run
	// CopyMaxRateMB is the key of that name.
	CopyMaxRateMB int
}

// Run is the state that a host keeps between plays.
type Run struct {
	releasePoolers func(context.Context) error
	isSwitchover   bool           // true in a switchover, where the consent does not mean that a cluster is lost
	announced      *census.Census // the census of the source on which the plan is based
	promoted       bool           // this host has become the primary in a switchover
	source         rest.Region    // the source's record at its shutdown
	outcome        promotionOutcome
	plainClients   plainClients   // of an unmanaged source
	survivor       *survivorState // in recover-quorum.yml; nil unless this member takes part
}

const (
	// unmanaged is the partner name that is recorded if the cluster began as the standby of a server outside the
	// inventory.
	unmanaged = "(unmanaged)"
	// CopyMethod is how Patroni creates the members of a standby cluster.
	CopyMethod = "from_source"
	standbyKey = "standby_cluster"
	fastPoll   = procedure.FastPoll
)

// Foreign returns the unmanaged server in cluster.standby_of, and whether there is one.
func Foreign(v *runner.View) (cluster.Source, bool) { return runner.Section[*cluster.Role](v).Source() }

func isDeclaredStandby(v *runner.View) bool { return runner.Section[*cluster.Role](v).StandbyOf != "" }

// partnerID returns the other cluster's name as it is stored in the dynamic configuration.
func partnerID(v *runner.View) string {
	if _, is := Foreign(v); is {
		return unmanaged
	}
	return v.Partner().Name
}

// partnerName returns the other cluster's name for messages.
func partnerName(v *runner.View) string {
	if source, is := Foreign(v); is {
		return source.String()
	}
	return v.Partner().Name
}

// Slot returns the name of the slot from which a standby cluster streams.
func Slot(standby string) string { return member.SlotOf("standby_" + standby) }

// sourceServers returns the servers that this cluster replicates from while it is the standby.
func sourceServers(v *runner.View) cluster.Source {
	s, is := Foreign(v)
	if is {
		return s
	}
	for _, p := range v.Partner().Group("postgres") {
		published, _ := rest.PublishedBy(p)
		s.Hosts, s.Port = append(s.Hosts, p.Address.String()), published.PostgresPort
	}
	s.SSLMode = "verify-full"
	return s
}

// Following returns the settings that make the cluster a standby.
func Following(v *runner.View) settings.Map {
	s := sourceServers(v)
	return settings.Map{standbyKey: settings.Map{
		"host": strings.Join(s.Hosts, ","), "port": s.Port, "primary_slot_name": Slot(v.Cluster),
		"create_replica_methods": []string{CopyMethod},
	}}
}

// partnerSlotPatch returns the settings that retain WAL for the standby cluster, on every member that can become the
// leader.
func partnerSlotPatch(v *runner.View) settings.Map {
	if v.Partner().Name == "" {
		return settings.Map{}
	}
	return settings.Map{member.SlotsKey: settings.Map{Slot(v.Partner().Name): settings.Map{"type": member.Physical}}}
}

// recordPatch returns the settings that change the given keys of rest.Region.
func recordPatch(v *runner.View, keys settings.Map) settings.Map {
	return settings.Map{settings.RecordKey: settings.Map{"region": keys.With(settings.Map{"partner": partnerID(v)})}}
}

// Settings returns the cross-cluster replication settings that site.yml maintains in the dynamic configuration. It
// never changes which cluster accepts writes.
func (g Region) Settings(ctx context.Context, o *runner.Observer) (settings.Map, error) {
	if !cluster.Replicates(o.View) {
		return settings.Map{}, nil
	}
	side, _, err := g.readSide(ctx, o.Get, o.View)
	if side.Standby() {
		return recordPatch(o.View, nil).With(Following(o.View)), err
	}
	return recordPatch(o.View, nil).With(partnerSlotPatch(o.View)), err
}

// readSide reads this cluster's role (primary or standby) directly from etcd, so the result is never stale. It also
// reports whether the dynamic configuration exists.
func (g Region) readSide(ctx context.Context, send api.Sender, v *runner.View) (side rest.Side, exists bool,
	err error) {
	const failed = "cannot read from etcd whether %s is a standby cluster: %w"
	kv, exists, err := api.Of(v, send).Get(ctx, []byte(g.Prefix(v)+"config"))
	if err != nil {
		return side, false, fmt.Errorf(failed, v.Cluster, err)
	}
	if !exists {
		return side, false, nil
	}
	if err := json.Unmarshal(kv.Value, &side); err != nil {
		return side, true, fmt.Errorf(failed, v.Cluster, err)
	}
	return side, true, nil
}

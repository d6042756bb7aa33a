// Package standbykit holds what a member needs to follow another cluster, or a server that pgrun does not manage, and
// to be followed. site.yml and the region procedures share it. See docs/regions.md.
//
// Each cluster records in Patroni's dynamic configuration whether it is the standby (rest.Side). A cluster changes only
// its own record, and reads its partner's record through the partner's REST API.
package standbykit

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/pg/pguri"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/runner"
)

// Follower holds what a member of a standby cluster, or of its source, needs from the patroni section.
type Follower struct {
	member.Member
	ReplicationPassword config.Secret
	// Bootstrap returns the dynamic configuration of a new cluster, with nil for the defaults that it removes.
	Bootstrap func(context.Context, *runner.Observer) (settings.Map, error)
	// CopyMaxRateMB is the key of that name.
	CopyMaxRateMB int
}

const (
	// unmanaged is the partner name that is recorded if the cluster began as the standby of a server outside the
	// inventory.
	unmanaged = "(unmanaged)"
	// CopyMethod is how Patroni creates the members of a standby cluster.
	CopyMethod = "from_source"
	// StandbyKey is the key of Patroni's dynamic configuration that makes a cluster a standby.
	StandbyKey = "standby_cluster"
)

// Foreign returns the unmanaged server in cluster.standby_of, and whether there is one.
func Foreign(v *runner.View) (pguri.Source, bool) {
	source, err := pguri.ParseSource(runner.Section[*cluster.Role](v).StandbyOf)
	return source, err == nil
}

func isDeclaredStandby(v *runner.View) bool { return runner.Section[*cluster.Role](v).StandbyOf != "" }

// partnerID returns the other cluster's name as it is stored in the dynamic configuration.
func partnerID(v *runner.View) string {
	if _, is := Foreign(v); is {
		return unmanaged
	}
	return v.Partner().Name
}

// PartnerName returns the other cluster's name for messages.
func PartnerName(v *runner.View) string {
	if source, is := Foreign(v); is {
		return source.String()
	}
	return v.Partner().Name
}

// Slot returns the name of the slot from which a standby cluster streams.
func Slot(standby string) string { return member.SlotOf("standby_" + standby) }

// SourceServers returns the servers that this cluster replicates from while it is the standby.
func SourceServers(v *runner.View) pguri.Source {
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
	s := SourceServers(v)
	return settings.Map{StandbyKey: settings.Map{
		"host": strings.Join(s.Hosts, ","), "port": s.Port, "primary_slot_name": Slot(v.Cluster),
		"create_replica_methods": []string{CopyMethod},
	}}
}

// PartnerSlotPatch returns the settings that retain WAL for the standby cluster, on every member that can become the
// leader.
func PartnerSlotPatch(v *runner.View) settings.Map {
	if v.Partner().Name == "" {
		return settings.Map{}
	}
	return settings.Map{member.SlotsKey: settings.Map{Slot(v.Partner().Name): settings.Map{"type": member.Physical}}}
}

// RecordPatch returns the settings that change the given keys of rest.Region.
func RecordPatch(v *runner.View, keys settings.Map) settings.Map {
	return settings.Map{settings.RecordKey: settings.Map{"region": keys.With(settings.Map{"partner": partnerID(v)})}}
}

// Settings returns the cross-cluster replication settings that site.yml maintains in the dynamic configuration. It
// never changes which cluster accepts writes.
func (g Follower) Settings(ctx context.Context, o *runner.Observer) (settings.Map, error) {
	if !cluster.Replicates(o.View) {
		return settings.Map{}, nil
	}
	side, _, err := g.ReadSide(ctx, o.Get, o.View)
	if side.Standby() {
		return RecordPatch(o.View, nil).With(Following(o.View)), err
	}
	return RecordPatch(o.View, nil).With(PartnerSlotPatch(o.View)), err
}

// ReadSide reads this cluster's role (primary or standby) directly from etcd, so the result is never stale. It also
// reports whether the dynamic configuration exists.
func (g Follower) ReadSide(ctx context.Context, send api.Sender, v *runner.View) (side rest.Side, exists bool,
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

func describeRecord(record rest.Side) partner.Side {
	// site.yml names the partner in every record, so one without it could not be read.
	if record.Own.Partner == "" && !record.Standby() {
		return partner.Side{}
	}
	return partner.Side{HasRecord: true, IsStandby: record.Standby(), Epoch: record.Own.Epoch, Partner: record.Own.Partner}
}

// MergeAnswers returns what the members of a cluster report of it.
func MergeAnswers(name string, answers rest.Answers) partner.Side {
	writer, _ := answers.Writer()
	side := partner.Side{Name: name, Primary: writer.Name}
	for _, answer := range answers {
		side = side.Merge(describeRecord(answer.Side))
	}
	return side
}

package patroni

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/loading"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/drift"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) dynamicConfig(pg *postgres.Role) settings.Map {
	t := r.resolveTiming()
	parameters := settings.Map{}
	set, removed := pg.Settings()
	for name, value := range set {
		parameters[name] = value
	}
	defaults, _ := new(postgres.Role).Settings()
	for name := range listPrivateSettings(pg) {
		if delete(parameters, name); defaults[name] != "" {
			parameters[name] = defaults[name]
		}
	}
	for _, name := range removed {
		parameters[name] = nil
	}
	return settings.Map{
		"ttl":                     t.TTL,
		"loop_wait":               t.LoopWait,
		"retry_timeout":           t.RetryTimeout,
		"primary_start_timeout":   t.PrimaryStartTimeout,
		"maximum_lag_on_failover": r.MaximumLagOnFailover,
		"check_timeline":          true,
		// An etcd outage alone should not demote the leader.
		"failsafe_mode":           true,
		"synchronous_mode":        r.synchronousValue(),
		"synchronous_mode_strict": r.SynchronousModeStrict,
		"synchronous_node_count":  cmp.Or(r.SynchronousNodeCount, 1),
		"postgresql": settings.Map{
			"use_pg_rewind": true,
			"use_slots":     true,
			"parameters":    parameters,
		},
		settings.RecordKey: settings.Record(parameters),
	}
}

// synchronousValue returns the mode in Patroni's format. The result can be "auto", but that value is used only to
// compare the hosts' settings and is never written.
func (r *Role) synchronousValue() any {
	switch r.SynchronousMode {
	case synchronousOn:
		return true
	case synchronousQuorum, synchronousAuto:
		return r.SynchronousMode
	}
	return false
}

// sharedDigests returns digests of the cluster-wide settings, so that the hosts can compare them. Each leader applies
// its own values, so if the values differed between hosts, every failover would reconfigure the cluster.
func (r *Role) sharedDigests(pg *postgres.Role) rest.Shared {
	if known, ok := r.digests[pg]; ok {
		return known
	}
	all := r.dynamicConfig(pg)
	parameters := all["postgresql"]
	// Leave the delay parameter out of the digest. The postgres role already rejects it and names the right key, and a
	// mismatch here would wrongly advise setting it on all hosts.
	below, _ := parameters.(settings.Map)
	each, _ := below["parameters"].(settings.Map)
	delete(each, delayKey)
	for name, value := range listPrivateSettings(pg) {
		each[name] = value
	}
	delete(all, "postgresql")
	delete(all, settings.RecordKey)
	if len(r.Slots) > 0 {
		all[member.SlotsKey] = slotSettings(r.Slots)
	}
	if r.digests == nil {
		r.digests = map[*postgres.Role]rest.Shared{}
	}
	r.digests[pg] = rest.Shared{
		Settings: digestOf(all), Parameters: digestOf(parameters), Roles: digestOf(pg.Roles),
		Databases: digestOf([]any{pg.Databases, pg.Extensions}),
	}
	return r.digests[pg]
}

func digestOf(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return "" // Validate reports what JSON cannot represent
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func (r *Role) validateAlike(v *runner.View) {
	first := v.First("postgres")
	there, ok := rest.PublishedBy(first)
	own, published := rest.PublishedBy(v.Host)
	if !ok || !published {
		return
	}
	here := own.Shared
	for _, c := range []struct{ what, here, there string }{
		{"the timing, lag, slots and synchronous mode", here.Settings, there.Shared.Settings},
		{"postgres.parameters", here.Parameters, there.Shared.Parameters},
		{"postgres.roles", here.Roles, there.Shared.Roles},
		{"postgres.databases and postgres.extensions", here.Databases, there.Shared.Databases},
	} {
		if c.here != c.there {
			v.Problem("", "%s differ from those of %s. All members share them, so every new leader would apply its own "+
				"values. Set them in one place for all hosts of the cluster", c.what, first.Name)
		}
	}
}

// refuseUnknownSettings refuses settings that the server does not recognize: misspelt ones, or those of another
// version. Patroni would skip them with only a log message. PostgreSQL accepts any extension setting (a name with a
// dot).
func refuseUnknownSettings(ctx context.Context, t *runner.Target, pg *postgres.Role) error {
	var names []string
	for name, value := range pg.Parameters {
		if value != nil && !strings.Contains(name, ".") {
			names = append(names, strings.ToLower(name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	list, err := json.Marshal(names)
	if err != nil {
		return err
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(n), '[]'::pg_catalog.json)
  FROM pg_catalog.json_array_elements_text(:'names'::pg_catalog.json) n
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) OPERATOR(pg_catalog.=) n);
`
	var unknown []string
	if err := member.Server(t.View).Query(ctx, t, "postgres", read, map[string]string{"names": string(list)},
		&unknown); err != nil || len(unknown) == 0 {
		return err
	}
	return runner.Refusing("PostgreSQL %d has no setting %s (postgres.parameters)", clusterSection(t.View).PostgresVersion,
		strings.Join(unknown, ", ")).
		Next("correct the name, or remove the setting if it belongs to another PostgreSQL version")
}

// predictSettings runs on a replica in check mode. It simulates the cluster-wide changes that the leader would make,
// provided that the leader is in the run.
func (r *run) predictSettings(ctx context.Context, t *runner.Target, leader string) {
	if !t.Check || slices.Contains(t.LeftOut, leader) {
		return
	}
	live, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return // the leader reports the error
	}
	if wanted, err := r.wantedSettings(ctx, t.Observer); err == nil {
		wanted.Foresee(t, live)
	}
}

// wouldChangeSettings reports, in check mode, whether the run would change the settings in etcd, and therefore the
// running configuration.
func wouldChangeSettings(ctx context.Context, t *runner.Target) bool {
	now, _ := checkmode.Now(t.Reader)
	before, err := rest.Of(t.Host).Config(ctx, now)
	if err != nil {
		return false
	}
	after, err := rest.Of(t.Host).Config(ctx, t)
	return err == nil && !reflect.DeepEqual(before, after)
}

// wantedSettings returns the dynamic configuration, with a synchronous mode that all members support.
func (r *run) wantedSettings(ctx context.Context, o *runner.Observer) (settings.Wanted, error) {
	decided, err := r.withCommonMode(ctx, o)
	if err != nil {
		return settings.Wanted{}, err
	}
	side, err := r.asFollower().Settings(ctx, o)
	if err != nil {
		return settings.Wanted{}, err
	}
	slots, _ := side[member.SlotsKey].(settings.Map)
	return settings.Wanted{
		Settings: decided.dynamicConfig(postgresSection(o.View)).With(side), Slots: slotSettings(r.Slots).With(slots),
		Unmanaged: r.Unmanaged, API: r.asMember().API(o.Host),
		Private: member.SortedNames(listPrivateSettings(postgresSection(o.View))),
	}, nil
}

// standbyLimits returns the settings that must be at least as high on a standby cluster as on its source.
func standbyLimits(v *runner.View) string {
	if v.Partner().Name == "" && clusterSection(v).StandbyOf == "" {
		return ""
	}
	set, _ := postgresSection(v).Settings()
	var list []string
	for _, name := range drift.SharedMemoryNames() {
		list = append(list, name+"="+set[name])
	}
	return strings.Join(list, " ")
}

// newGuard returns what verifies a reload of this host's Patroni.
func (r *Role) newGuard(v *runner.View) reload.Guard {
	return loading.NewGuard(member.Server(v), r.asMember().API(v.Host))
}

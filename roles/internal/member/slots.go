package member

import (
	"context"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/runner"
)

// The types of replication slots.
const (
	Logical  = "logical"
	Physical = "physical"
)

// SlotsKey is the key of the permanent slots in Patroni's dynamic configuration.
const SlotsKey = "slots"

// LongestName is the maximum length of an application_name or a slot name in PostgreSQL.
const LongestName = dcsvalue.LongestName

// SlotOf returns the name that Patroni gives a member's replication slot.
func SlotOf(member string) string { return dcsvalue.SlotOf(member) }

// SlotOwners maps slot names to member names. If several members would have the same slot name, the first member wins.
func SlotOwners(v *runner.View) map[string]string {
	type owners struct{}
	return runner.PerCluster(v, owners{}, func() map[string]string {
		first := map[string]string{}
		for p := range v.Each("postgres") {
			if slot := SlotOf(p.Name); first[slot] == "" {
				first[slot] = p.Name
			}
		}
		return first
	})
}

// OwnsSlot reports whether the named slot belongs to a Patroni member.
func OwnsSlot(v *runner.View, name string) bool {
	return SlotOwners(v)[name] != ""
}

// LiveSlot is a row of pg_replication_slots.
type LiveSlot struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Database string `json:"database"`
	Plugin   string `json:"plugin"`
	Lost     bool   `json:"lost"` // it is invalidated, usually because its WAL is gone
	IsActive bool   `json:"active"`
	IsAhead  bool   `json:"ahead"` // its client has confirmed WAL that this primary has not written
}

// LiveSlots is a server's replication slots, with the facts needed to create more.
type LiveSlots struct {
	// Slots omits a logical slot that is still being created: it captures nothing yet, and vanishes if that is canceled.
	Slots     []LiveSlot          `json:"slots"`
	Logical   bool                `json:"logical"` // wal_level
	Databases []string            `json:"databases"`
	Prepared  census.PreparedList `json:"prepared"` // the creation of a logical slot waits for them

	UptimeSeconds float64 `json:"uptime"`
}

// Find returns the zero value if there is no such slot.
func (l LiveSlots) Find(name string) LiveSlot {
	found, _ := lists.Find(l.Slots, func(slot LiveSlot) bool { return slot.Name == name })
	return found
}

// ReadSlots queries this host's server for its slots.
func ReadSlots(ctx context.Context, reader modules.Reader, o *runner.Observer) (LiveSlots, error) {
	const read = `SELECT pg_catalog.json_build_object(
'slots', (SELECT pg_catalog.json_agg(s ORDER BY name) FROM (SELECT slot_name AS name, slot_type AS type, database,
  plugin, wal_status OPERATOR(pg_catalog.=) 'lost' AS lost, active, CASE WHEN NOT pg_catalog.pg_is_in_recovery()
    THEN confirmed_flush_lsn OPERATOR(pg_catalog.>) pg_catalog.pg_current_wal_insert_lsn() END AS ahead
  FROM pg_catalog.pg_replication_slots
  WHERE NOT temporary AND (plugin IS NULL OR confirmed_flush_lsn IS NOT NULL)) s),
'uptime', pg_catalog.date_part('epoch', pg_catalog.now() OPERATOR(pg_catalog.-) pg_catalog.pg_postmaster_start_time()),
'prepared', ` + census.SelectPrepared + `,
'logical', pg_catalog.current_setting('wal_level') OPERATOR(pg_catalog.=) 'logical',
'databases', (SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database));
`
	var live LiveSlots
	err := Server(o.View).Query(ctx, reader, "postgres", read, nil, &live)
	return live, err
}

// Declaration returns the slot in the inventory's syntax.
func (s LiveSlot) Declaration() string {
	if s.Type == Physical {
		return "{type: physical}"
	}
	return "{database: " + s.Database + ", plugin: " + s.Plugin + "}"
}

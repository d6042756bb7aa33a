// Package costs declares what a change costs for the keys that take effect in PostgreSQL.
package costs

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

const parameters = "postgres.parameters."

// ListServerRules returns the rules. renderHBA returns the wanted lines of pg_hba.conf.
func ListServerRules(renderHBA func(*runner.View) []string) []costrule.Rule {
	return []costrule.Rule{
		{Keys: parameters + "*", Kind: runner.CostRestart, Measure: onServer(measureParameters)},
		{
			Keys: "postgres.roles[*].password postgres.roles[*].nologin postgres.roles[*].connection_limit " +
				"postgres.roles[*].valid_until postgres.roles[*].state",
			Kind: runner.CostClients, Measure: onServer(measureRoles),
		},
		{
			Keys: "postgres.databases[*].state postgres.databases[*].drop_data",
			Kind: runner.CostData, Measure: onServer(measureDroppedDatabases),
		},
		{
			Keys: "postgres.hba cluster.networks pki.required", Kind: runner.CostClients,
			Measure: onServer(func(ctx context.Context, s server) error { return measureHBA(ctx, s, renderHBA(s.View)) }),
		},
		{
			Keys: "postgres.*extensions postgres.*extensions[*].state", Kind: runner.CostData, When: cost.HasMore("absent"),
			Text: "drops an extension, with the rows of its own tables",
		},
		{
			Keys: "postgres.log_max_mb", Kind: runner.CostData,
			When: func(before, after string) bool { return !cost.IsRaised(before, after) },
			Text: "deletes PostgreSQL's oldest log files beyond the new limit",
		},
		cost.Restart("cluster.hardening", "PostgreSQL", "patroni.service"),
		cost.Clients("cluster.hardening", cost.Becomes("cis"), "refuses clients without TLS 1.3"),
		cost.Clients("cluster.networks", cost.HasLostAddresses, "refuses clients from addresses that are no longer listed"),
		cost.Clients("pki.required", cost.IsEnabled, "refuses clients without TLS"),
		cost.Clients("pki.names", cost.HasLostEntry, "clients that verify a removed name reject the next certificate"),
		cost.Clients("postgres.client_ca", nil, "refuses client certificates of a CA that is no longer listed"),
		cost.Clients("postgres.hba", cost.HasLostEntry, "may refuse clients that a former rule admitted"),
		cost.Clients("postgres.hba", cost.HasMore("reject"), "refuses the clients that match a new reject rule"),
		cost.Clients("postgres.databases[*].grants", cost.HasMore("absent"), "revokes privileges"),
		cost.Clients("postgres.databases[*].owner", isReplaced, "the former owner loses its privileges"),
		cost.Clients("postgres.roles[*].member_of_exact", cost.IsEnabled, "revokes the memberships that are not listed"),
		cost.Clients("postgres.roles[*].member_of", cost.HasLostEntry, "revokes a membership if member_of_exact is true"),
		cost.Clients("postgres.roles[*].superuser postgres.roles[*].create* postgres.roles[*].replication "+
			"postgres.roles[*].bypassrls", cost.IsNoLongerEnabled, "revokes the attribute if the role is still listed"),
		cost.Clients(parameters+"ssl", cost.IsDisabled, "refuses clients that require TLS"),
		cost.Clients(parameters+"ssl_min_protocol_version", cost.Becomes("tlsv1.3"), "refuses clients without TLS 1.3"),
		cost.Clients(parameters+"wal_level", cost.Leaves("logical"), "ends logical replication"),
		cost.Clients("postgres.roles[*."+readOnly, cost.IsEnabled, failsWrites),
		markEndless(cost.Clients(parameters+readOnly+" postgres.databases[*."+readOnly, cost.IsEnabled, failsWrites)),
		cost.Durability(parameters+"fsync "+parameters+"full_page_writes", cost.IsDisabled,
			"a power failure can corrupt the data"),
		cost.Durability(parameters+"zero_damaged_pages "+parameters+"ignore_checksum_failure "+
			parameters+"ignore_invalid_pages "+parameters+"data_sync_retry", cost.IsEnabled,
			"PostgreSQL continues on damaged data"),
		cost.Durability("postgres.*.synchronous_commit", cost.IsDisabled, "a crash or a failover can lose confirmed commits"),
		cost.Durability("postgres.*.synchronous_commit", cost.Becomes("local"), "a failover can lose confirmed commits"),
		cost.Durability("postgres.*.synchronous_commit", cost.Becomes("remote_write"),
			"replicas confirm commits that are not on their disks yet"),
		cost.Durability(parameters+"archive_mode", cost.IsDisabled, stopsArchiving),
		cost.Durability(parameters+"archive_timeout", cost.Becomes("0", "null"),
			"commits reach the archive only when their WAL segment is full"),
	}
}

const (
	readOnly       = "default_transaction_read_only"
	failsWrites    = "makes clients' writes fail"
	stopsArchiving = "stops archiving WAL, so later commits cannot be restored"
)

// markEndless makes the costs of a rule outages that last until the change is undone.
func markEndless(rule costrule.Rule) costrule.Rule {
	return costrule.Rule{Keys: rule.Keys, Kind: rule.Kind, Measure: func(ctx context.Context, e *costrule.Estimate) error {
		for _, item := range rule.Evaluate(ctx, e.Observer, e.Changes) {
			item.IsEndless = true
			e.Add(item)
		}
		return nil
	}}
}

func isReplaced(before, after string) bool { return before != "" && after != "" }

// server is an estimate on a host that has data.
type server struct {
	*costrule.Estimate
	db     postgres.Server
	wanted *postgres.Role
}

func onServer(measure func(context.Context, server) error) func(context.Context, *costrule.Estimate) error {
	return func(ctx context.Context, e *costrule.Estimate) error {
		installed, err := postgres.Running(ctx, e.Observer)
		if installed.Major == 0 {
			return err
		}
		return measure(ctx, server{e, installed.Server(), runner.Section[*postgres.Role](e.View)})
	}
}

func measureParameters(ctx context.Context, s server) error {
	const discard = "/bin/true"
	discardsWAL := s.Host.Archive() == nil && s.wanted.Parameters["archive_command"] == discard
	if len(s.Changes) == 0 && !discardsWAL {
		return nil
	}
	live, err := pgserver.ReadLive(ctx, s, s.db)
	if err != nil {
		return err
	}
	settings := pgserver.ByName(live.Rows)
	if now := settings["archive_command"].Reset; discardsWAL && now != discard && now != "" {
		s.Add(costrule.Item{Key: parameters + "archive_command", Kind: runner.CostBackups, Text: stopsArchiving})
	}
	wanted, _ := s.wanted.Settings()
	for _, change := range s.Changes {
		name := strings.ToLower(strings.TrimPrefix(change.Key, parameters))
		if setting := settings[name]; setting.Context == "postmaster" && !live.Runs(setting, wanted[name]) {
			s.Add(costrule.Item{Key: change.Key, Text: "restarts " + costrule.Hosts})
		}
	}
	return s.measureMaxConnections(ctx)
}

func (s server) measureMaxConnections(ctx context.Context) error {
	const key = parameters + "max_connections"
	if !s.HasChanged(key) {
		return nil
	}
	sessions, err := s.listSessions(ctx)
	if excess := len(sessions) - s.wanted.MaxConnections(); excess > 0 {
		s.Add(costrule.Item{Key: key, Kind: runner.CostClients, Text: "has no room for " + costrule.Sessions,
			Sessions: excess})
	}
	return err
}

// readSize returns null on a replica, whose size may differ, and for a database that does not exist.
const readSize = `SELECT coalesce((SELECT
    pg_catalog.to_json(pg_catalog.pg_size_pretty(pg_catalog.pg_database_size(oid))) FROM pg_catalog.pg_database
  WHERE datname OPERATOR(pg_catalog.=) :'name' AND NOT pg_catalog.pg_is_in_recovery()), 'null');
`

func measureDroppedDatabases(ctx context.Context, s server) error {
	for _, d := range s.wanted.Databases {
		if d.State != "absent" || d.DropData != d.Name {
			continue
		}
		var size string
		if err := s.db.Query(ctx, s, "postgres", readSize, map[string]string{"name": d.Name}, &size); err != nil {
			return err
		}
		if size != "" {
			s.Add(costrule.Item{Key: "postgres.databases[" + d.Name + "].state", Text: "drops the database, with " + size})
		}
	}
	return nil
}

// Package memberlogin finds out whether Patroni's roles could log in again. Open connections outlive a changed password
// or rule. It reads the catalog and pg_hba.conf, since a failed login would cost a process and a line in the log.
package memberlogin

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const queryTimeout = 10 * time.Second

// state is the result of readState.
type state struct {
	IsPrimary bool
	// IsCurrent is set on a replica that streams and has replayed the leader's roles.
	IsCurrent  bool
	HasTLS     bool
	Version    int
	Roles      map[string]role
	Rules      []rule
	Senders    []sender
	MaxSenders int
}

// readState is a single SELECT, so that it needs no psql of its own.
const readState = `SELECT pg_catalog.json_build_object('isprimary', NOT pg_catalog.pg_is_in_recovery(),
'iscurrent', (SELECT status OPERATOR(pg_catalog.=) 'streaming'
    AND (latest_end_lsn OPERATOR(pg_catalog.<=) pg_catalog.pg_last_wal_replay_lsn()
      OR last_msg_send_time OPERATOR(pg_catalog.-) pg_catalog.pg_last_xact_replay_timestamp()
        OPERATOR(pg_catalog.<) '100 ms')
  FROM pg_catalog.pg_stat_get_wal_receiver()),
'hastls', pg_catalog.current_setting('ssl')::pg_catalog.bool,
'version', pg_catalog.current_setting('server_version_num')::pg_catalog.int4,
'roles', (SELECT pg_catalog.json_object_agg(rolname, pg_catalog.json_build_object('login', rolcanlogin,
    'replication', rolreplication OR rolsuper, 'verifier', rolpassword,
    'limit', CASE WHEN NOT rolsuper AND rolconnlimit OPERATOR(pg_catalog.>=) 0 THEN rolconnlimit END,
    'isexpired', rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now(),
    'mayrewind', pg_catalog.has_database_privilege(oid, 'postgres', 'CONNECT')
      AND pg_catalog.has_function_privilege(oid, 'pg_catalog.pg_ls_dir(text, bool, bool)', 'EXECUTE')
      AND pg_catalog.has_function_privilege(oid, 'pg_catalog.pg_stat_file(text, bool)', 'EXECUTE')
      AND pg_catalog.has_function_privilege(oid, 'pg_catalog.pg_read_binary_file(text)', 'EXECUTE')
      AND pg_catalog.has_function_privilege(oid, 'pg_catalog.pg_read_binary_file(text, int8, int8, bool)', 'EXECUTE')))
  FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) ANY (:'users'::pg_catalog.name[])),
'rules', ARRAY(SELECT pg_catalog.json_build_object('type', type, 'databases', database, 'users', user_name,
    'address', address, 'netmask', netmask, 'method', auth_method) FROM pg_catalog.pg_hba_file_rules()),
'senders', ARRAY(SELECT pg_catalog.json_build_object('state', s.state, 'name', application_name)
  FROM pg_catalog.pg_stat_get_wal_senders() s, pg_catalog.pg_stat_get_activity(s.pid)
  WHERE s.pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()),
'maxsenders', pg_catalog.current_setting('max_wal_senders')::pg_catalog.int4);
`

func queryState(ctx context.Context, o *runner.Observer) (s state, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	roles := "{" + pgusers.Superuser + "," + pgusers.Replicator + "," + pgusers.RewindUser + "}"
	err = postgres.Wanted(o.View).Server().Query(ctx, o, "postgres", readState, map[string]string{"users": roles}, &s)
	return s, err
}

// Report returns the faults that this host's running server shows.
func Report(ctx context.Context, o *runner.Observer) ([]runner.Finding, []runner.Note) {
	s, err := queryState(ctx, o)
	if err != nil { // a server that does not respond, or a missing pg_hba.conf, is a fault of its own
		text := "the logins of the members on " + o.Host.Name + " were not checked: " + journald.Clean(err.Error())
		return nil, []runner.Note{{Subject: "login", Text: advice.Say(text)}}
	}
	return slices.Concat(s.checkRoles(ctx, o, pgusers.Replicator, pgusers.RewindUser),
		s.checkRules(ctx, o, pgusers.Replicator, pgusers.RewindUser), s.checkSenders(o.View)), nil
}

// ShowLockouts is the action queries.Lockouts. It leaves out pg_rewind, which planned work does not need, and the WAL
// senders, whose limit only a restart raises.
func ShowLockouts(ctx context.Context, o *runner.Observer) (answer queries.Lockout, _ error) {
	s, err := queryState(ctx, o)
	findings := ExplainRefusal(ctx, o, err) // the health gate judges a server that is down
	for _, f := range slices.Concat(findings, s.checkRoles(ctx, o, pgusers.Replicator)) {
		answer.Role = f.What.String()
	}
	for _, f := range s.checkRules(ctx, o, pgusers.Replicator) {
		answer.Rule = f.What.String()
	}
	return answer, nil
}

// FindLockouts returns why replicas could not log in to the servers again. A member that cannot be queried has no
// objection.
func FindLockouts(ctx context.Context, o *runner.Observer, servers []runner.Peer) (findings []runner.Finding) {
	if o.Size("postgres") == 1 && o.Partner().Name == "" {
		return nil
	}
	var reasons []string
	if o.Local {
		own, _ := ShowLockouts(ctx, o)
		reasons = []string{own.Role, own.Rule}
	}
	answers, _ := queries.Lockouts.Ask(ctx, o.Controller) // there are none with --local
	for _, a := range answers {
		isServer := slices.Contains(runner.Names(servers), a.Host)
		if isServer || a.Host != o.Host.Name { // a replica that is about to be reinitialized may have an outdated catalog
			reasons = append(reasons, a.Value.Role)
		}
		if isServer {
			reasons = append(reasons, a.Value.Rule)
		}
	}
	slices.Sort(reasons)
	for _, what := range slices.Compact(reasons) {
		if what != "" {
			cure := advice.Say("for the fix, ").Run("status")
			findings = append(findings, newFault(what).Cure(what, cure).Explain("%s", describeEffect(pgusers.Replicator)))
		}
	}
	return findings
}

func newFault(object string) runner.Finding {
	return runner.Finding{
		Code: fault.ServiceLoginDenied, Object: object, Layer: runner.LayerDatabase, Kind: runner.FaultCause,
	}
}

func describeEffect(user string) string {
	if user == pgusers.RewindUser {
		return "After a failover, pg_rewind could not make the former leader a replica."
	}
	return "Replication does not resume after a lost connection, a restart or a change of leader."
}

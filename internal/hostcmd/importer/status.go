package importer

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Status is the state of the replication in both directions, as the new cluster's leader sees it.
type Status struct {
	Subscriptions      map[string]SubscriptionStatus // by database
	Slots, SourceSlots SlotsByName
	SourceError        string
	Blocker            *Blocker              // on the source
	Copies             map[string]CopyStatus // by database
}

// CopyStatus is what a database of the new cluster knows about its tables.
type CopyStatus struct {
	Mismatches []Mismatch
	Copying    []string // the tables whose first copy has begun, without their schemas
	Lacks      string   // "" for a complete copy
	Unfenced   []string // the tables that were written to on the source after the switchover had closed it
}

const selectCopyStatus = `SELECT pg_catalog.json_build_object('mismatches', (` + selectMismatches + `),
'lacks', (` + selectUnfinished + `),
'unfenced', ARRAY(SELECT name FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) 'unfenced' ORDER BY 1),
'copying', ARRAY(SELECT relname FROM pg_catalog.pg_subscription_rel JOIN pg_catalog.pg_class c
  ON c.oid OPERATOR(pg_catalog.=) srrelid WHERE srsubstate OPERATOR(pg_catalog.=) ANY ('{d,f}')))`

type sourceStatus struct {
	Slots   SlotsByName
	Blocker *Blocker
}

const selectSourceStatus = "SELECT pg_catalog.json_build_object('slots', " + selectSlotStatus + ", 'blocker', (" +
	selectBlocker + "))"

// SubscriptionStatus is the subscription Forward of one database.
type SubscriptionStatus struct {
	OID                    string
	IsEnabled, IsReceiving bool
	Applied                uint64 // a location in the source's WAL
}

// SlotsByName are the logical slots of a server, by name.
type SlotsByName map[string]SlotStatus

// SlotStatus is a logical slot. Its figures are bytes of WAL.
type SlotStatus struct {
	IsActive, IsLost bool
	Lag, Retained    int64
	Left             *int64 // until max_slot_wal_keep_size, if that is set
}

// selectSlotStatus reads through JSON the columns that PostgreSQL 12 lacks.
const selectSlotStatus = `(SELECT coalesce(pg_catalog.json_object_agg(slot_name, pg_catalog.json_build_object(
  'isactive', active, 'islost', j OPERATOR(pg_catalog.->>) 'wal_status' OPERATOR(pg_catalog.=) 'lost'
    OR j OPERATOR(pg_catalog.->>) 'invalidation_reason' IS NOT NULL,
  'left', j OPERATOR(pg_catalog.->) 'safe_wal_size',
  'lag', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), confirmed_flush_lsn),
  'retained', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), restart_lsn))), '{}')
FROM pg_catalog.pg_replication_slots s, pg_catalog.to_json(s) j WHERE plugin IS NOT NULL)`

const selectLeaderStatus = `WITH own AS (
  SELECT s.* FROM pg_catalog.pg_subscription s WHERE subname OPERATOR(pg_catalog.=) '` + Forward + `')
SELECT pg_catalog.json_build_object('conninfo', (SELECT pg_catalog.min(subconninfo) FROM own),
'slots', ` + selectSlotStatus + `,
'databases', ARRAY(SELECT datname FROM own JOIN pg_catalog.pg_database d
    ON d.oid OPERATOR(pg_catalog.=) subdbid
  UNION SELECT database FROM pg_catalog.pg_replication_slots
    WHERE slot_name OPERATOR(pg_catalog.~) '^` + Reverse + `'),
'subscriptions', (SELECT pg_catalog.json_object_agg(datname, pg_catalog.json_build_object(
    'oid', s.oid::pg_catalog.text, 'isenabled', subenabled,
    'isreceiving', EXISTS (SELECT FROM pg_catalog.pg_stat_subscription
      WHERE subid OPERATOR(pg_catalog.=) s.oid AND relid IS NULL AND received_lsn IS NOT NULL),
    'applied', (SELECT pg_catalog.pg_wal_lsn_diff(remote_lsn, '0/0') FROM pg_catalog.pg_replication_origin_status
      WHERE external_id OPERATOR(pg_catalog.=) pg_catalog.concat('pg_', s.oid))))
  FROM own s JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) subdbid))`

// statusTimeout is what a server that does not respond adds to a status.
const statusTimeout = 2500 * time.Millisecond

// StatusCommand returns the read-only command "import-observe SOCKET_DIRECTORY PORT [DATABASE...]", which prints a
// Status. It logs in to the source as the subscriptions do, so that a status needs no secret.
func StatusCommand() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		server := "user=postgres " + formatKeyword("host", args[0]) + formatKeyword("port", args[1])
		local, err := queryStatus[leaderStatus](ctx, server+"dbname=postgres", selectLeaderStatus)
		if err != nil {
			return 1, err
		}
		local.Copies = map[string]CopyStatus{}
		for _, name := range append(subtract(local.Databases, args[2:]), args[2:]...) {
			local.Copies[name], err = queryStatus[CopyStatus](ctx, server+formatKeyword("dbname", name), selectCopyStatus)
			if err != nil {
				return 1, err
			}
		}
		if local.Conninfo != "" {
			if source, err := readSourceStatus(ctx, local.Conninfo); err != nil {
				local.SourceError = err.Error()
			} else {
				local.SourceSlots, local.Blocker = source.Slots, source.Blocker
			}
		}
		return 0, json.NewEncoder(std.Out).Encode(local.Status)
	}
	return helper.Command{Name: "import-observe", Needs: 2, Run: run}
}

type leaderStatus struct {
	Status
	Conninfo  string
	Databases []string
}

// readSourceStatus queries all hosts at once, so that a dead one does not use up the time of the primary.
func readSourceStatus(ctx context.Context, conninfo string) (*sourceStatus, error) {
	config, err := parseStatusConninfo(conninfo)
	if err != nil {
		return nil, err
	}
	hosts := map[string]bool{}
	for _, h := range append(config.Fallbacks, &pgconn.FallbackConfig{Host: config.Host, Port: config.Port}) {
		hosts[formatKeyword("host", h.Host)+formatKeyword("port", strconv.Itoa(int(h.Port)))] = true
	}
	found, failed := make(chan sourceStatus, len(hosts)), make(chan error, len(hosts))
	for host := range hosts {
		go func() {
			if seen, err := queryStatus[sourceStatus](ctx, conninfo+" "+host, selectSourceStatus); err != nil {
				failed <- err
			} else {
				found <- seen
			}
		}()
	}
	var failures []error
	for range hosts {
		select {
		case seen := <-found:
			return &seen, nil
		case err := <-failed:
			failures = append(failures, err)
		}
	}
	return nil, errors.Join(failures...)
}

func parseStatusConninfo(conninfo string) (*pgconn.Config, error) {
	config, err := pgconn.ParseConfig(conninfo + " target_session_attrs=primary")
	if err != nil { // it may quote the password
		return nil, errors.New("the subscription's connection string is invalid, or names a file that cannot be read")
	}
	// This also drops the keywords that only libpq knows, such as keepalives_idle.
	config.RuntimeParams = map[string]string{
		"application_name": Forward, "search_path": "pg_catalog, pg_temp", "client_encoding": "UTF8",
		"default_transaction_read_only": "on", "statement_timeout": "3s", "standard_conforming_strings": "on",
		"role": "none", "jit": "off",
	}
	return config, nil
}

func queryStatus[T leaderStatus | sourceStatus | CopyStatus](ctx context.Context, conninfo, sql string,
) (value T, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	config, err := parseStatusConninfo(conninfo)
	if err != nil {
		return value, err
	}
	session, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return value, err
	}
	defer func() { _ = session.Close(ctx) }() // it has changed nothing
	results, err := session.Exec(ctx, sql).ReadAll()
	if err != nil {
		return value, err
	}
	err = json.Unmarshal(results[0].Rows[0][0], &value)
	return value, err
}

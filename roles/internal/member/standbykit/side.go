package standbykit

import (
	"context"
	"encoding/json"
	"path"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// ReportSide reports this cluster's record to the controller, and which member accepts writes. A member reports its own
// state, and any other host queries the members. ReportSide does not read the inventory's patroni section.
func ReportSide(ctx context.Context, o *runner.Observer, withSettings bool) runner.Side {
	if !o.Host.In("postgres") {
		return MergeAnswers(o.Cluster, rest.OwnSide(ctx, o, o.View)).Report()
	}
	answers := rest.Ask(ctx, o, []runner.Peer{o.Host})
	side := MergeAnswers(o.Cluster, answers)
	var record rest.Side
	if len(answers) == 0 || side.Primary != "" && !side.HasRecord {
		// Patroni is down or has lost etcd, but PostgreSQL may still be running.
		const read = `SELECT pg_catalog.pg_read_file('patroni.dynamic.json') WHERE NOT pg_catalog.pg_is_in_recovery();`
		output, _ := queryWithoutSection(ctx, o, read)
		if json.Unmarshal(output, &record) == nil {
			side.Primary = o.Host.Name
		}
	}
	if side = side.Merge(describeRecord(record)); !side.HasRecord {
		side = mergeStoredRecords(ctx, o, side)
	}
	report := side.Report()
	if withSettings && report.Primary != "" {
		report.Settings, _ = ReadSettings(ctx, o) // the other cluster warns if it receives none
	}
	return report
}

// mergeStoredRecords adds the copy of the record that Patroni keeps in the data directory, also of a stopped member.
func mergeStoredRecords(ctx context.Context, o *runner.Observer, side partner.Side) partner.Side {
	published, _ := rest.PublishedBy(o.Host)
	versions, _ := o.ReadDir(ctx, published.DataDir) // a member without data has no record
	for _, version := range versions {
		text, _ := o.ReadFile(ctx, path.Join(published.DataDir, version, o.Cluster, "patroni.dynamic.json"), modules.MaxFile)
		var record rest.Side
		if json.Unmarshal(text, &record) == nil {
			side = side.Merge(describeRecord(record))
		}
	}
	return side
}

func queryWithoutSection(ctx context.Context, o *runner.Observer, text string) ([]byte, error) {
	published, _ := rest.PublishedBy(o.Host)
	read := func(name string) ([]byte, error) { return o.ReadFile(ctx, name, 0) }
	major := inert.ServerMajor(read, "/var/run/postgresql", strconv.Itoa(published.PostgresPort))
	command := modules.Script{Port: published.PostgresPort, Major: major, Text: text}.Command()
	command.Deadline = 10 * time.Second
	result, err := o.Query(ctx, command)
	if err != nil {
		return nil, err
	}
	return result.Stdout, nil
}

// ReadSettings returns the server settings that could be the same in both clusters. It omits settings that are specific
// to a host's files, role or cluster, and settings that may hold a secret. Settings that this session overrides are
// read from the configuration files.
func ReadSettings(ctx context.Context, o *runner.Observer) (values map[string]string, err error) {
	const read = `SELECT pg_catalog.json_object_agg(name,
  CASE WHEN source OPERATOR(pg_catalog.=) ANY ('{client, session, user, database, database user,
      global}'::pg_catalog.text[])
    THEN coalesce((SELECT f.setting FROM pg_catalog.pg_file_settings f
      WHERE pg_catalog.lower(f.name) OPERATOR(pg_catalog.=) pg_catalog.lower(s.name)
      ORDER BY seqno DESC LIMIT 1), boot_val)
    ELSE pg_catalog.current_setting(name) END)
FROM pg_catalog.pg_settings s
WHERE context OPERATOR(pg_catalog.<>) 'internal' AND source OPERATOR(pg_catalog.<>) 'override'
  AND name OPERATOR(pg_catalog.!~) ALL (ARRAY['^(primary|recovery|archive|ssl|transaction|unix_socket|syslog)_',
    '_(file|filename|directory|command)$', 'passw|secret|token|key|conninfo',
    '^(cluster_name|listen_addresses|port|synchronous_standby_names|hot_standby_feedback|application_name)$']);
`
	output, err := queryWithoutSection(ctx, o, read)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(output, &values)
	return values, err
}

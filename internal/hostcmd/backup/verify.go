package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/psql"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
)

// Report is the result of a restore test.
type Report struct {
	Format release.Format `json:"format"`

	Label   string `json:"label"`
	Ended   int64  `json:"ended"`
	Seconds int64  `json:"seconds"` // until the restored server was up
	Newest  int64  `json:"newest"`  // time of the last transaction; 0 if none followed the backup
	Age     *int64 `json:"age"`     // of the newest data at the start, in seconds; nil in reports of earlier releases
	Behind  int64  `json:"behind"`  // 1 if the leader could not archive its last WAL beforehand
	Tables  int64  `json:"tables"`
	Rows    int64  `json:"rows"`
	// Before is the row count of the previous restore test, or nil for the first.
	Before *int64 `json:"before,omitzero"`
	// Shrunk names the tables that have lost more than half of their rows since then.
	Shrunk []string `json:"shrunk,omitzero"`
}

// prepareDatabase ends the prepared transactions, whose locks no coordinator would ever release on this copy. It drops
// amcheck, which pg_amcheck reinstalls in pg_catalog. In another schema, a user could add a function that pg_amcheck
// would call as the superuser.
const prepareDatabase = `SELECT pg_catalog.format('ROLLBACK PREPARED %L', gid) FROM pg_catalog.pg_prepared_xacts
WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() \gexec
SET client_min_messages = error;
DROP EXTENSION IF EXISTS amcheck CASCADE;
`

// countRows counts each table's rows by running COPY on one column of a built-in type. It avoids count(*), because the
// planner would run the table owner's functions as the superuser, and would need extension libraries that are not
// installed here. The tables are dealt out to the sessions by size.
const countRows = `SELECT DISTINCT ON (c.oid)
    pg_catalog.format('SELECT %L', pg_catalog.translate(
        pg_catalog.concat(pg_catalog.current_database(), '.', c.oid::pg_catalog.regclass), E'\n', ' ')),
    pg_catalog.format('COPY %s (%I) TO %L', c.oid::pg_catalog.regclass, attname, '/dev/null')
FROM (SELECT oid, relam, relpersistence, pg_catalog.row_number() OVER (ORDER BY relpages DESC, oid) AS place
    FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) 'r') c
JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) c.oid
WHERE c.oid OPERATOR(pg_catalog.>=) 16384 AND relam OPERATOR(pg_catalog.<) 16384
    AND (place OPERATOR(pg_catalog.%) :'sessions') OPERATOR(pg_catalog.=) :'session'
    AND relpersistence OPERATOR(pg_catalog.=) 'p'
    AND attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped
    AND attgenerated OPERATOR(pg_catalog.=) '' AND atttypid OPERATOR(pg_catalog.<) 16384
ORDER BY c.oid, attlen OPERATOR(pg_catalog.<) 0, attnum \gexec
`

var copiedTable = regexp.MustCompile(`(?m)^(.+)\nCOPY (\d+)$`)

// rowCounts maps table names to row counts in decimal, as they are stored next to the report.
type rowCounts map[string]string

func (r rowCounts) sum() (sum int64) {
	for _, count := range r {
		sum += parseNumber(count)
	}
	return sum
}

// sessionEnv returns the environment for psql, including the settings that protect against a hostile database owner.
func sessionEnv(major int) []string {
	// Event triggers may need libraries that this host lacks, such as pgaudit. Before 17, session_replication_role
	// disables them.
	options := pgoptions.ForSuperuser(major, "ignore_checksum_failure=off", "zero_damaged_pages=off",
		"lc_messages=C", "session_preload_libraries=", "session_replication_role=replica", "lock_timeout=0")
	// Disable encoding conversion: names are read from psql and passed back to it, and a conversion could turn a character
	// into a backslash.
	return []string{
		"PGOPTIONS=" + options, "PGUSER=postgres", "PGCLIENTENCODING=SQL_ASCII",
		"LC_MESSAGES=C", // a unit has the host's language, and pg_amcheck's output is parsed
	}
}

func (t *restoreTest) runPsql(ctx context.Context, database string, args ...string) (string, error) {
	server := psql.Server{Program: "psql", Socket: t.dir, Port: "5432"}
	answer, err := t.captureOutput(ctx, append(server.Argv(database, "-v", "ON_ERROR_STOP=1"), args...)...)
	return strings.TrimSuffix(answer, "\n"), err
}

// checkReplay records how far recovery got, and fails if the archive has later WAL. PostgreSQL itself reports no error
// at a missing segment, but treats it as the end of the archive.
func (t *restoreTest) checkReplay(ctx context.Context) error {
	t.report.Seconds = time.Now().Unix() - t.began.Unix()
	newest, err := t.runPsql(ctx, "postgres", "-c",
		"SELECT coalesce(extract(epoch FROM pg_catalog.pg_last_xact_replay_timestamp())::pg_catalog.int8, 0)")
	if err != nil {
		return err
	}
	t.report.Newest = parseNumber(newest)
	t.report.Age = new(max(0, t.began.Unix()-cmp.Or(t.report.Newest, t.backup.Timestamp.Stop)))
	end, err := t.runPsql(ctx, "postgres", "-c", "SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_last_wal_replay_lsn())")
	if err != nil {
		return err
	}
	until := "the end of the backup " + t.backup.Label
	if t.report.Newest != 0 {
		until = time.Unix(t.report.Newest, 0).UTC().Format(time.ANSIC) + " UTC"
	}
	position := func(segment string) string { return segment[min(8, len(segment)):] } // without the timeline
	for _, a := range t.stanza.Archive {
		if a.Database == t.backup.Database && position(end) < position(a.Max) {
			return fmt.Errorf("WAL is missing in the archive, before %s: "+
				"the cluster cannot be restored past %s; take a new backup", a.Max, until)
		}
	}
	return nil
}

// checkData counts the restored rows and checks the tables, B-tree indexes and pages. It then writes the report.
func (t *restoreTest) checkData(ctx context.Context) error {
	var databases []string
	counted := rowCounts{}
	count := func(ctx context.Context) (err error) {
		databases, err = t.countDatabases(ctx, counted)
		return err
	}
	amcheck := func(ctx context.Context) error { return t.runAmcheck(ctx, databases) }
	if err := inOrder(ctx, t.watched("count of rows", t.readScan, t.checkReplay, count),
		t.watched("amcheck", t.readScan, amcheck), t.checkPages); err != nil {
		return err
	}
	t.report.Label, t.report.Ended = t.backup.Label, time.Now().Unix()
	t.report.Tables, t.report.Rows = int64(len(counted)), counted.sum()
	t.compareRows(counted)
	if err := saveJSON(t.Trial.Report, t.report); err != nil {
		return err
	}
	return saveJSON(t.Trial.Report+".rows", counted)
}

// countDatabases counts the rows of all databases, and returns their names.
func (t *restoreTest) countDatabases(ctx context.Context, counted rowCounts) ([]string, error) {
	// A limit of -2 marks a database whose DROP was interrupted. A name may contain newlines.
	names, err := t.runPsql(ctx, "postgres", "-0c", "SELECT datname FROM pg_catalog.pg_database "+
		"WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2' ORDER BY 1")
	if err != nil {
		return nil, err
	}
	if err := atomicfile.Publish(t.dir+"/prepare.sql", prepareDatabase+listLargeTables); err != nil {
		return nil, err
	}
	if err := atomicfile.Publish(t.dir+"/count.sql", countRows); err != nil {
		return nil, err
	}
	databases := strings.FieldsFunc(names, func(c rune) bool { return c == 0 })
	for _, database := range databases {
		if err := t.countDatabase(ctx, database, counted); err != nil {
			return nil, err
		}
	}
	return databases, nil
}

// runAmcheck checks tables and indexes. If only indexes are rejected, it lists them for `pgrun status`.
func (t *restoreTest) runAmcheck(ctx context.Context, databases []string) error {
	output, failure := t.captureOutput(ctx, t.Trial.Bin+"/pg_amcheck", "--all", "--install-missing", "--host", t.dir,
		"--no-password", fmt.Sprint("--jobs=", t.Trial.Processes))
	fmt.Fprint(t.Out, output)
	if failure == nil {
		return nil
	}
	indexes, err := reindex.FindRejected(output, databases, func(database, sql string) (string, error) {
		return t.runPsql(ctx, database, "-c", sql)
	})
	if len(indexes) == 0 {
		return errors.Join(failure, err)
	}
	failure = fmt.Errorf("pg_amcheck rejects indexes: %s", reindex.Advise(indexes))
	return errors.Join(failure, saveJSON(reindex.File(t.Trial.Report), indexes))
}

func (t *restoreTest) countDatabase(ctx context.Context, database string, into rowCounts) error {
	listed, err := t.runPsql(ctx, database, "-f", t.dir+"/prepare.sql")
	if err != nil {
		return err
	}
	large := tableFile.FindAllString(listed, -1)
	t.largeTables = append(t.largeTables, large...)
	answers := make([]string, max(min(t.Trial.Processes, len(large)), 1))
	sessions, ctx := errgroup.WithContext(ctx)
	for i := range answers {
		sessions.Go(func() (err error) {
			answers[i], err = t.runPsql(ctx, database, fmt.Sprint("--set=sessions=", len(answers)),
				fmt.Sprint("--set=session=", i), "-f", t.dir+"/count.sql")
			return err
		})
	}
	err = sessions.Wait()
	answer := strings.Join(answers, "\n")
	if !utf8.ValidString(answer) { // decoded as Latin-1, such names survive a round trip through JSON
		letters := make([]rune, len(answer))
		for i := range letters {
			letters[i] = rune(answer[i])
		}
		answer = string(letters)
	}
	for _, table := range copiedTable.FindAllStringSubmatch(answer, -1) {
		into[table[1]] = table[2]
	}
	return err
}

// compareRows reports the tables that have lost more than half of their rows since the previous restore test. This
// reveals an accidental deletion while older backups still contain the rows.
func (t *restoreTest) compareRows(now rowCounts) {
	const named = 5
	var before rowCounts
	if osfile.ReadJSON(t.Trial.Report+".rows", &before) != nil {
		return
	}
	shrunk := []string{}
	largest := func(a, b string) int {
		return cmp.Or(cmp.Compare(parseNumber(before[b]), parseNumber(before[a])), cmp.Compare(a, b))
	}
	for _, table := range slices.SortedFunc(maps.Keys(before), largest) {
		if 2*parseNumber(now[table]) < parseNumber(before[table]) {
			shrunk = append(shrunk, fmt.Sprintf("%s (%s to %s)", table, before[table], cmp.Or(now[table], "no table")))
			fmt.Fprintln(t.Out, "Fewer than half of the rows are left:", shrunk[len(shrunk)-1])
		}
	}
	t.report.Before, t.report.Shrunk = new(before.sum()), lists.Abridge(shrunk, named)
}

func saveJSON[T Report | rowCounts | []reindex.Index | gauge.Progress](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Publish(path, string(text))
}

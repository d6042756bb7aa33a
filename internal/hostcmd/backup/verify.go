package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Report is what a trial has found.
type Report struct {
	Label   string `json:"label"`
	Ended   int64  `json:"ended"`
	Seconds int64  `json:"seconds"` // until the restored server was up
	Newest  int64  `json:"newest"`  // the last transaction in it, 0 if none came after the backup
	Age     *int64 `json:"age"`     // of the newest data then, in seconds; nil in reports of earlier releases
	Behind  int64  `json:"behind"`  // 1 if the leader could not archive its last WAL before
	Tables  int64  `json:"tables"`
	Rows    int64  `json:"rows"`
	// Before are the rows of the trial before, nil for the first.
	Before *int64 `json:"before,omitzero"`
	// Shrunk names the tables that have lost more than half of their rows since then.
	Shrunk []string `json:"shrunk,omitzero"`
}

// countRows copies one column of a built-in type from each table. For count(*), the planner would run functions
// of the table's owner as the superuser, and would need the libraries of extensions, which are not installed here.
const countRows = `SELECT DISTINCT ON (c.oid)
    pg_catalog.format('SELECT %L', pg_catalog.translate(
        pg_catalog.concat(pg_catalog.current_database(), '.', c.oid::pg_catalog.regclass), E'\n', ' ')),
    pg_catalog.format('COPY %s (%I) TO %L', c.oid::pg_catalog.regclass, attname, '/dev/null')
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) c.oid
WHERE c.oid OPERATOR(pg_catalog.>=) 16384 AND relam OPERATOR(pg_catalog.<) 16384
    AND relkind OPERATOR(pg_catalog.=) 'r' AND relpersistence OPERATOR(pg_catalog.=) 'p'
    AND attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped
    AND attgenerated OPERATOR(pg_catalog.=) '' AND atttypid OPERATOR(pg_catalog.<) 16384
ORDER BY c.oid, attlen OPERATOR(pg_catalog.<) 0, attnum \gexec
`

var copiedTable = regexp.MustCompile(`(?m)^(.+)\nCOPY (\d+)$`)

// rows are decimal numbers by the names of tables, as they are stored beside the report.
type rows map[string]string

func (r rows) sum() (sum int64) {
	for _, count := range r {
		sum += number(count)
	}
	return sum
}

// session returns the environment of the sessions: the settings of pgrun's scripts against a hostile owner,
// and more. Event triggers, such as pgaudit's, need libraries that are not here.
func session(major int) []string {
	options := modules.SessionOptions(major,
		"session_preload_libraries=", "session_replication_role=replica", "lock_timeout=0")
	// Names go to psql and back. Converted to another encoding, a character may come back as a backslash.
	return []string{"PGOPTIONS=" + options, "PGUSER=postgres", "PGCLIENTENCODING=SQL_ASCII"}
}

func (t *trial) ask(ctx context.Context, database, option, question string) (string, error) {
	database = "dbname='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(database) + "'"
	answer, err := t.output(ctx, "psql", "-XAtw", "-v", "ON_ERROR_STOP=1", "-h", t.folder, "-d", database, option,
		question)
	return strings.TrimSuffix(answer, "\n"), err
}

// checkReplay notes how far the server has come. PostgreSQL takes a missing segment for the end of the archive.
func (t *trial) checkReplay(ctx context.Context) error {
	t.report.Seconds = time.Now().Unix() - t.began.Unix()
	newest, err := t.ask(ctx, "postgres", "-c",
		"SELECT coalesce(extract(epoch FROM pg_catalog.pg_last_xact_replay_timestamp())::pg_catalog.int8, 0)")
	if err != nil {
		return err
	}
	t.report.Newest = number(newest)
	t.report.Age = new(time.Now().Unix() - cmp.Or(t.report.Newest, t.backup.Timestamp.Stop))
	end, err := t.ask(ctx, "postgres", "-c", "SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_last_wal_replay_lsn())")
	if err != nil {
		return err
	}
	until := "the end of the backup " + t.backup.Label
	if t.report.Newest != 0 {
		until = time.Unix(t.report.Newest, 0).UTC().Format(time.ANSIC) + " UTC"
	}
	position := func(segment string) string { return segment[min(8, len(segment)):] } // without the timeline
	for _, a := range t.has.Archive {
		if a.Database == t.backup.Database && position(end) < position(a.Max) {
			return fmt.Errorf("WAL is missing in the archive, before %s: "+
				"the cluster cannot be restored past %s, until there is a new backup", a.Max, until)
		}
	}
	return nil
}

// checkData counts the rows, checks tables, B-tree indexes and pages, and writes the report.
func (t *trial) checkData(ctx context.Context) error {
	// A limit of -2 marks a database whose DROP was interrupted. A name may have several lines.
	names, err := t.ask(ctx, "postgres", "-0c", "SELECT datname FROM pg_catalog.pg_database "+
		"WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2' ORDER BY 1")
	if err != nil {
		return err
	}
	counted := rows{}
	for database := range strings.FieldsFuncSeq(names, func(c rune) bool { return c == 0 }) {
		if err := t.count(ctx, database, counted); err != nil {
			return err
		}
		// pg_amcheck reinstalls amcheck in pg_catalog. In another schema, a user could add a function
		// that pg_amcheck would call as the superuser.
		const drop = "SET client_min_messages = error; DROP EXTENSION IF EXISTS amcheck CASCADE"
		if _, err := t.ask(ctx, database, "-c", drop); err != nil {
			return err
		}
	}
	if err := t.checkPages(ctx); err != nil {
		return err
	}
	t.report.Label, t.report.Ended = t.backup.Label, time.Now().Unix()
	t.report.Tables, t.report.Rows = int64(len(counted)), counted.sum()
	t.compare(counted)
	if err := store(t.Trial.Report, t.report); err != nil {
		return err
	}
	return store(t.Trial.Report+".rows", counted)
}

func (t *trial) checkPages(ctx context.Context) error {
	amcheck := []string{t.Trial.Bin + "/pg_amcheck", "--all", "--install-missing", "--host", t.folder, "--no-password"}
	if err := t.run(ctx, amcheck, t.pgCtl("stop", "--silent", "--mode=fast", "--timeout=600")); err != nil {
		return err
	}
	control, err := t.output(ctx, "env", "LC_ALL=C", t.Trial.Bin+"/pg_controldata", t.data())
	if err != nil {
		return err
	}
	if !controldata.Parse(control).Checksums {
		return nil
	}
	return t.run(ctx, []string{t.Trial.Bin + "/pg_checksums", "--check", "--pgdata=" + t.data()})
}

func (t *trial) count(ctx context.Context, database string, into rows) error {
	if err := save(t.folder+"/count.sql", countRows); err != nil {
		return err
	}
	answer, err := t.ask(ctx, database, "-f", t.folder+"/count.sql")
	if !utf8.ValidString(answer) { // read as Latin-1, such names stay the same in JSON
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

// compare notes what has shrunk since the trial before. A sound backup does not help if its data was
// deleted before, and nobody notices that until the older backups have expired.
func (t *trial) compare(now rows) {
	const named = 5
	var before rows
	if load(t.Trial.Report+".rows", &before) != nil {
		return
	}
	shrunk := []string{}
	largest := func(a, b string) int {
		return cmp.Or(cmp.Compare(number(before[b]), number(before[a])), cmp.Compare(a, b))
	}
	for _, table := range slices.SortedFunc(maps.Keys(before), largest) {
		if 2*number(now[table]) < number(before[table]) {
			shrunk = append(shrunk, fmt.Sprintf("%s (%s to %s)", table, before[table], cmp.Or(now[table], "no table")))
			fmt.Fprintln(t.Out, "Fewer than half of the rows are left:", shrunk[len(shrunk)-1])
		}
	}
	if len(shrunk) > named {
		shrunk = append(shrunk[:named], fmt.Sprintf("and %d more", len(shrunk)-named))
	}
	t.report.Before, t.report.Shrunk = new(before.sum()), shrunk
}

func store[T Report | rows](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return save(path, string(text))
}

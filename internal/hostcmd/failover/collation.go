package failover

// A member whose glibc or ICU is not that of the last primary may sort text differently from the indexes. As a replica
// it is tagged, which keeps the balancers' readers away and makes it the last choice. If it is promoted nevertheless,
// the affected databases are blocked until the watch has rebuilt their indexes.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules/quote"
)

// CollationKey is the key of the CollationRecord, below Patroni's prefix.
const CollationKey = "pgrun/collation"

// CollationRecord is what the last primary has published. There is none in a standby cluster, and after a restore or a
// major upgrade: there the catalogs alone decide.
type CollationRecord struct {
	Format  release.Format `json:"format"`
	Primary string         `json:"primary"`
	pgcollation.Libraries
	// Stale is a database that the primary serves although its catalogs record other versions. A member with the same
	// libraries is no worse, so blocking it would only add an outage.
	Stale *pgcollation.Survey `json:"stale,omitempty"`
	// Rebuild is set until all indexes are rebuilt.
	Rebuild *Rebuild `json:"rebuild,omitempty"`
}

// Rebuild is the progress of a primary that rebuilds indexes.
type Rebuild struct {
	Changed pgcollation.Providers `json:"changed"`
	// Blocked are the databases whose indexes are not rebuilt yet.
	Blocked []string `json:"blocked"`
	Done    int64    `json:"done"` // indexes
	Total   int64    `json:"total"`
	Pulse   int64    `json:"pulse"`
	Error   string   `json:"error,omitempty"`
}

// collationRecord returns the zero value if there is no record that counts.
func (c *cluster) collationRecord() (r CollationRecord) {
	if len(c.settings.Standby) == 0 {
		_ = json.Unmarshal(c.keys[CollationKey].Value, &r)
	}
	return r
}

// listChanged returns the libraries whose indexes a member must not trust, whatever its catalogs say.
func (r CollationRecord) listChanged(own pgcollation.Libraries) pgcollation.Providers {
	if r.Rebuild != nil {
		return own.Changed(r.Libraries).With(r.Rebuild.Changed)
	}
	return own.Changed(r.Libraries)
}

// vouchesFor reports whether a member that has replayed all WAL is as good as the last primary.
func (r CollationRecord) vouchesFor(own pgcollation.Libraries) bool {
	return r.Primary != "" && r.Rebuild == nil && !own.Changed(r.Libraries).Any()
}

// readLibraries returns the ICU that the postmaster has loaded, and the glibc that is installed: each new session
// reads its locale from disk. isReplaced means that the postmaster has loaded another file of glibc.
func readLibraries(ctx context.Context, postmaster int) (_ pgcollation.Libraries, isReplaced bool) {
	maps := procfs.Local.ReadFile(postmaster, "maps")
	output, _ := exec.CommandContext(ctx, "getconf", "GNU_LIBC_VERSION").Output() // then it is unknown
	glibc := strings.TrimSpace(strings.TrimPrefix(string(output), "glibc"))
	return pgcollation.Libraries{Glibc: glibc, ICU: pgcollation.ParseICU(maps)},
		strings.Contains(maps, "/libc.so.6 (deleted)")
}

func (m *member) newScope(changed pgcollation.Providers) pgcollation.Scope {
	major, _ := strconv.Atoi(strings.TrimSpace(osfile.Text(m.PostgreSQL.DataDir + "/PG_VERSION")))
	return pgcollation.Scope{Major: major, Changed: changed}
}

// inDatabase opens a session of the superuser in a database whose owner may be hostile.
func (m *member) inDatabase(ctx context.Context, name string, s pgcollation.Scope, work func(*pgclient.Conn) error,
) error {
	login, err := m.newLocalLogin()
	if err != nil {
		return err
	}
	login.Database, login.Options = name, pgoptions.ForSuperuser(s.Major, "application_name="+application)
	return login.Session(ctx, work)
}

// queryJSON decodes the value of a query. The server converts no name, so none can fail it.
func queryJSON[T []string | pgcollation.Survey](ctx context.Context, c *pgclient.Conn, sql string, into *T) error {
	reply, err := c.Query(ctx, "SET client_encoding TO 'SQL_ASCII';\n"+sql)
	if err != nil {
		return err
	}
	if len(reply.Rows) == 0 || reply.Rows[0][0] == nil {
		return errors.New("the query has returned nothing")
	}
	return json.Unmarshal([]byte(*reply.Rows[0][0]), into)
}

// surveyAll returns a survey of each database. It leaves out one that nobody can enter, as for a missing locale.
func (m *member) surveyAll(ctx context.Context, s pgcollation.Scope) ([]pgcollation.Survey, error) {
	var names []string
	err := m.inDatabase(ctx, "postgres", s, func(c *pgclient.Conn) error {
		return queryJSON(ctx, c, pgcollation.ListDatabases, &names)
	})
	if err != nil {
		return nil, err
	}
	found, err := perdatabase.Map(ctx, names, func(ctx context.Context, name string) ([]pgcollation.Survey, error) {
		var survey pgcollation.Survey
		err := m.inDatabase(ctx, name, s, func(c *pgclient.Conn) error {
			return queryJSON(ctx, c, s.SelectSurvey(), &survey)
		})
		const noSuchDatabase, invalidLocale = "3D000", "XX000"
		if refused, is := errors.AsType[*pgclient.ServerError](err); is &&
			(refused.Code == noSuchDatabase || refused.Code == invalidLocale) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("the database %q: %w", name, err)
		}
		return []pgcollation.Survey{survey}, nil
	})
	return slices.Concat(found...), err
}

func isAffected(s pgcollation.Survey) bool { return s.Indexes > 0 }

func listAffected(surveys []pgcollation.Survey) (names []string, providers pgcollation.Providers) {
	for _, s := range lists.Filter(surveys, isAffected) {
		names, providers = append(names, s.Database), providers.With(s.Providers)
	}
	return names, providers
}

func (m *member) hbaPath() string { return m.PostgreSQL.DataDir + "/pg_hba.conf" }

func (m *member) isBlocked() bool { return pgcollation.IsMarked(osfile.Text(m.hbaPath())) }

// block blocks exactly the given databases, and lets the others use their indexes.
func (m *member) block(ctx context.Context, databases []string) error {
	isChanged, err := editFile(m.hbaPath(), func(text string) string { return pgcollation.Block(text, databases) })
	if m.needsReload = m.needsReload || isChanged; err != nil {
		return err
	}
	hasNews := m.needsReload
	if err := m.avoidIndexes(ctx, false); err != nil || !hasNews || len(databases) == 0 {
		return err
	}
	return m.endSessions(ctx, databases)
}

// avoidIndexes turns the use of indexes off or on, and reloads the server if a file has changed.
func (m *member) avoidIndexes(ctx context.Context, avoids bool) error {
	edit := pgcollation.Unmark
	if avoids {
		edit = pgcollation.AvoidIndexes
	}
	isChanged, err := editFile(m.PostgreSQL.DataDir+"/postgresql.base.conf", edit)
	if m.needsReload = m.needsReload || isChanged; err != nil || !m.needsReload {
		return err
	}
	if code, err := m.checkReload(ctx, 0); code != 0 {
		return errors.Join(errors.New("PostgreSQL cannot be reloaded now"), err)
	}
	if pid := m.findPostmaster(); pid != 0 {
		err = syscall.Kill(pid, syscall.SIGHUP)
	}
	m.needsReload = err != nil
	return err
}

// endSessions waits a moment, since the postmaster reads pg_hba.conf only after the signal.
func (m *member) endSessions(ctx context.Context, databases []string) error {
	names, _ := json.Marshal(databases) // strings always have an encoding
	_, err := m.queryLocal(ctx, `SELECT pg_catalog.pg_sleep(0.05);
SELECT pg_catalog.count(pg_catalog.pg_terminate_backend(pid)) FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'
    AND (client_addr IS NOT NULL OR usename OPERATOR(pg_catalog.<>) 'postgres')
    AND `+quote.Literal(string(names))+`::pg_catalog.jsonb
      OPERATOR(pg_catalog.?|) ARRAY[datname::pg_catalog.text, 'all']`)
	return err
}

func editFile(path string, edit func(string) string) (isChanged bool, _ error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	before, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}
	after := edit(string(before))
	if after == string(before) {
		return false, nil
	}
	return true, atomicfile.Write(path, []byte(after), info)
}

// blockStale precedes a promotion. With the last primary's libraries, it sends no query.
func (m *member) blockStale(ctx context.Context, c *cluster) error {
	postmaster := m.findPostmaster()
	if postmaster == 0 {
		return nil
	}
	record := c.collationRecord()
	own, _ := readLibraries(ctx, postmaster)
	if record.vouchesFor(own) && (m.Tags.Differs == "" || record.Stale != nil) {
		return nil
	}
	surveys, err := m.surveyAll(ctx, m.newScope(record.listChanged(own)))
	blocked, _ := listAffected(surveys)
	if err != nil && (m.Tags.Differs != "" || record.listChanged(own).Any()) {
		blocked = []string{"all"} // the watch then looks again
	}
	if len(blocked) > 0 {
		m.logf("blocking %q until their indexes on text are rebuilt", blocked)
	}
	return m.block(ctx, blocked)
}

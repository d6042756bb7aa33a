// Package adopt reads a running PostgreSQL server, and fills an inventory for a cluster that adopts or imports it.
// It changes nothing on the server.
package adopt

import (
	"cmp"
	"context"
	_ "embed" // for the SQL
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/pguri"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
)

const (
	sessionTimeout = 30 * time.Second // for each session
	defaultVersion = 17               // for a source whose own is too old
	superuser      = pgusers.Superuser
)

// ErrUnread is wrapped by the errors for a source that could not be read. Any other error means that the source was
// read but is unsuitable.
var ErrUnread = errors.New("the source cannot be read")

//go:embed source.sql
var readSource string

// withoutSuperuser replaces the catalogs that only superusers may read.
func withoutSuperuser(sql string) string {
	const noRows = "pg_catalog.json_populate_recordset(NULL::pg_catalog.%s, '[]')"
	return strings.NewReplacer("pg_catalog.pg_authid", "pg_catalog.pg_roles",
		"pg_catalog.pg_file_settings", fmt.Sprintf(noRows, "pg_file_settings"),
		"pg_catalog.pg_hba_file_rules", fmt.Sprintf(noRows, "pg_hba_file_rules")).Replace(sql)
}

// readServer works on all versions, and for all users.
const readServer = `SELECT pg_catalog.json_build_object(
'Version', pg_catalog.current_setting('server_version_num')::pg_catalog.int4,
'Superuser', pg_catalog.current_setting('is_superuser')::pg_catalog.bool)`

// readDatabase queries one database. It infers from the size of an unlogged table whether the table has rows, because
// selecting from the table could run code written by its owner.
const readDatabase = `SELECT pg_catalog.json_build_object(
'Unlogged', ARRAY(SELECT pg_catalog.concat_ws('.', pg_catalog.current_database(), oid::pg_catalog.regclass)
  FROM pg_catalog.pg_class WHERE relpersistence OPERATOR(pg_catalog.=) 'u' AND relkind OPERATOR(pg_catalog.=) 'r'
    AND (pg_catalog.pg_is_in_recovery() OR pg_catalog.pg_relation_size(oid) OPERATOR(pg_catalog.>) 0)),
'Extensions', ARRAY(SELECT extname FROM pg_catalog.pg_extension),
'Tables', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')),
'Owners', (SELECT pg_catalog.json_agg(o) FROM (
  SELECT DISTINCT nspname AS schema, pg_catalog.pg_get_userbyid(relowner) AS owner
  FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) relnamespace
  WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p}') AND nspname OPERATOR(pg_catalog.!~) '^(pg_|information_schema$)'
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) c.tableoid
      AND objid OPERATOR(pg_catalog.=) c.oid AND deptype OPERATOR(pg_catalog.=) 'e')) o),
'Locales', ARRAY(SELECT DISTINCT collcollate FROM pg_catalog.pg_collation c JOIN pg_catalog.pg_depend
  ON refobjid OPERATOR(pg_catalog.=) c.oid
    AND refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_collation'::pg_catalog.regclass
  WHERE collprovider OPERATOR(pg_catalog.=) 'c'))`

// Source describes the source server. The queries fill the exported fields.
type Source struct {
	Version       int // as server_version_num
	Superuser     bool
	Settings      []setting
	Roles         []role
	Databases     []database
	Tablespaces   []tablespace
	Rules         []rule
	Slots         []slot
	Subscriptions []string // enabled ones only
	Build         string   // output of version()
	UsedSlots     int
	UsedSenders   int

	address    Address
	extensions []string // from all databases
	locales    []string // used by collations
	unlogged   []string // unlogged tables that have rows
	warnings   []string

	target       int          // the new cluster's major version
	whyImport    string       // why the source cannot be adopted, or ""
	addresses    []netip.Addr // of the hosts in the URI
	password     string
	cronDatabase string
	maxTables    int // in one database
	workers      int // the new cluster's max_logical_replication_workers

	vendorRoles        []string
	newNames           map[string]string // of the roles that an import renames
	schemaOwners       []schemaOwner     // from all databases that are imported
	excludedExtensions []string
}

// Read reads the source server's catalogs from the first host that responds. That host may be a replica, which has the
// same catalogs as its primary. target is the wanted major version, or 0.
func Read(ctx context.Context, a Address, target int) (*Source, error) {
	s := &Source{address: a}
	var failures []string
	for _, host := range a.source.Hosts {
		login := a.loginFor(host)
		err := queryJSON(ctx, login, readServer, s)
		if err != nil {
			failures = append(failures, a.explainError(login, err))
			continue
		}
		if err := s.chooseMethod(login, target); err != nil {
			return nil, err
		}
		s.addresses, s.password = a.resolveHosts(ctx), login.Password
		return s, s.readAll(ctx, login)
	}
	return nil, fmt.Errorf("%w:\n%s", ErrUnread, strings.Join(failures, "\n"))
}

func (s *Source) majorVersion() int { return s.Version / 10000 }

// chooseMethod prefers adoption, which copies everything.
func (s *Source) chooseMethod(login pgclient.Login, target int) error {
	major := s.majorVersion()
	s.target = cmp.Or(target, major)
	switch {
	case major < oldestImported || major > versions.NewestPostgres:
		return fmt.Errorf("%s runs PostgreSQL %d, but pgrun can only adopt or import %d to %d: dump it, and restore it "+
			"into a new cluster", login.Host, major, oldestImported, versions.NewestPostgres)
	case s.target < major:
		return fmt.Errorf("%s runs PostgreSQL %d, which cannot be imported into %d: leave --postgres-version out",
			login.Host, major, target)
	case major < versions.OldestPostgres:
		s.target = cmp.Or(target, defaultVersion)
		s.whyImport = fmt.Sprintf("a standby would need its version, %d, which is too old for pgrun", major)
	case s.target != major:
		s.whyImport = fmt.Sprintf("a standby would need its version, %d", major)
	case !s.Superuser:
		s.whyImport = login.User + " is not a superuser. If you have one, give it to init: adoption is simpler"
	}
	return nil
}

func (s *Source) readAll(ctx context.Context, login pgclient.Login) error {
	sql := readSource
	if !s.Superuser {
		sql = withoutSuperuser(sql)
	}
	if err := queryJSON(ctx, login, sql, s); err != nil {
		return fmt.Errorf("%w:\n%s", ErrUnread, s.address.explainError(login, err))
	}
	s.revealSettings(ctx, login, sql)
	s.classifyRoles()
	if !s.Superuser && len(s.vendorRoles) > 0 {
		s.whyImport = "it is a managed service, which allows neither a superuser nor a physical standby"
	}
	s.Databases = slices.DeleteFunc(s.Databases, func(d database) bool {
		return s.isImport() && (d.Template || importer.IsVendorDatabase(d.Name))
	})
	return s.readDatabases(ctx, login)
}

func (s *Source) readDatabases(ctx context.Context, login pgclient.Login) error {
	for i, d := range s.Databases {
		if d.Closed {
			continue
		}
		var has struct {
			Extensions, Locales, Unlogged []string
			Owners                        []schemaOwner
			Tables                        int
		}
		login.Database = d.Name
		if err := queryJSON(ctx, login, readDatabase, &has); err != nil {
			return fmt.Errorf("%w:\n%s", ErrUnread, s.address.explainError(login, err))
		}
		s.extensions, s.locales = append(s.extensions, has.Extensions...), append(s.locales, has.Locales...)
		s.unlogged, s.maxTables = append(s.unlogged, has.Unlogged...), max(s.maxTables, has.Tables)
		if slices.Contains(has.Extensions, "pg_cron") {
			s.cronDatabase = d.Name
		}
		s.Databases[i].hasTables = slices.ContainsFunc(has.Owners, func(o schemaOwner) bool { return !s.isServiceOwned(o) })
		if s.Databases[i].hasTables || d.Name != "postgres" {
			s.schemaOwners = append(s.schemaOwners, has.Owners...)
		}
	}
	return nil
}

// beginReading overrides the role's own settings. Options of the connection would hide the server's values.
const beginReading = `BEGIN READ ONLY; SET LOCAL statement_timeout TO 0; SET LOCAL lock_timeout TO 0;
SET LOCAL search_path TO pg_catalog, pg_temp; SET LOCAL ROLE NONE;
SELECT pg_catalog.set_config('transaction_timeout', '0', true)
  WHERE pg_catalog.current_setting('transaction_timeout', true) IS NOT NULL;
`

// queryJSON runs a query that returns JSON, in a read-only transaction.
func queryJSON[T any](ctx context.Context, login pgclient.Login, sql string, into *T) error {
	ctx, stop := context.WithTimeout(ctx, sessionTimeout)
	defer stop()
	err := login.Session(ctx, func(c *pgclient.Conn) error {
		reply, err := c.Query(ctx, beginReading+sql)
		if err != nil {
			return err
		}
		if len(reply.Rows) != 1 || len(reply.Rows[0]) != 1 || reply.Rows[0][0] == nil {
			return errors.New("the server does not respond like PostgreSQL")
		}
		return json.Unmarshal([]byte(*reply.Rows[0][0]), into)
	})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("timed out after %s", sessionTimeout)
	}
	return err
}

// explainError describes a connection failure and what to do about it.
func (a Address) explainError(l pgclient.Login, err error) string {
	next := "check the URI and the password; " +
		"also check that the source's listen_addresses and pg_hba.conf allow this machine to connect to all databases"
	switch {
	case errors.Is(err, pgclient.ErrNoPassword):
		next = "put the password in ~/.pgpass, PGPASSWORD or the URI"
	case errors.Is(err, pgclient.ErrNoTLS):
		next = "set `ssl = on` on the source; or, to do without encryption, add ?sslmode=prefer to the URI"
	case errors.Is(err, pgclient.ErrNoCA):
		next = "put the source's CA certificate in " + a.caPath + ", or name its file with sslrootcert"
	case pguri.AdviseOnSecurity(err) != "":
		next = pguri.AdviseOnSecurity(err)
	}
	return fmt.Sprintf("  %s, port %d, database %q: %v\n  next: %s", l.Host, l.Port, l.Database, err,
		next+importer.ExplainIAM(err))
}

// addWarning records a warning about the given names. It does nothing if the list is empty.
func (s *Source) addWarning(names []string, what string) {
	if len(names) > 0 {
		s.warnings = append(s.warnings, fmt.Sprintf(what, joinNames(names)))
	}
}

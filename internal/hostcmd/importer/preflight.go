package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pguri"
	"github.com/pgrun/pgrun/modules/quote"
)

// oldestSource is the first version that prints floats exactly, which the checksums need.
const oldestSource = 12

// server is what a server offers to replication. pgrun's own slots and subscriptions do not count as used.
type server struct {
	Major          int
	Settings       facts // without those that the session's role overrides
	Slots, Senders int
	Subscriptions  []string // the database of each enabled one
	Tablespaces    []string
	Timeouts       []string // the names of those that this version has
	// Lacks are the predefined roles that the session would need.
	Lacks      []string
	HasPatroni bool
}

func (s *session) readServer(ctx context.Context) (server, error) {
	return queryRow[server](ctx, s, `SELECT pg_catalog.current_setting('server_version_num')::pg_catalog.int4
    OPERATOR(pg_catalog./) 10000 AS major,
  (SELECT pg_catalog.json_object_agg(name, reset_val) FROM pg_catalog.pg_settings
    WHERE name OPERATOR(pg_catalog.<>) ALL (SELECT pg_catalog.split_part(pg_catalog.unnest(setconfig), '=', 1)
      FROM pg_catalog.pg_db_role_setting
      WHERE pg_catalog.pg_get_userbyid(setrole) OPERATOR(pg_catalog.=) session_user)) AS settings,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_replication_slots
    WHERE slot_name OPERATOR(pg_catalog.!~) '^pgrun_import') AS slots,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_replication
    WHERE application_name OPERATOR(pg_catalog.!~) '^pgrun_import') AS senders,
  ARRAY(SELECT datname FROM pg_catalog.pg_subscription
    JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) subdbid
    WHERE subenabled AND subname OPERATOR(pg_catalog.!~) '^pgrun_import') AS subscriptions,
  ARRAY(SELECT spcname FROM pg_catalog.pg_tablespace) AS tablespaces,
  ARRAY(SELECT name FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.~) '_timeout$') AS timeouts,
  ARRAY(SELECT name FROM pg_catalog.unnest(ARRAY['pg_monitor', 'pg_signal_backend']) name
    WHERE NOT pg_catalog.pg_has_role(name, 'USAGE')) AS lacks,
  EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE pg_catalog.starts_with(application_name,
    'Patroni')) AS hasPatroni`)
}

func (s server) listShortage(setting string, needed int) []string {
	if has, _ := strconv.Atoi(s.Settings[setting]); has < needed {
		return []string{fmt.Sprintf("needs %s = %d or more, and has %d", setting, needed, has)}
	}
	return nil
}

func (s server) listPublisherLacks(streams int) (lacks []string) {
	if s.Settings["wal_level"] != "logical" {
		lacks = append(lacks, "needs wal_level = logical")
	}
	return slices.Concat(lacks, s.listShortage("max_replication_slots", s.Slots+streams),
		s.listShortage("max_wal_senders", s.Senders+streams))
}

func (s server) listSubscriberLacks(streams int) []string {
	origins := "max_replication_slots"
	if s.Major >= 18 {
		origins = "max_active_replication_origins"
	}
	streams += len(s.Subscriptions)
	return slices.Concat(s.listShortage("max_logical_replication_workers", streams), s.listShortage(origins, streams),
		s.listShortage("max_worker_processes", streams+2))
}

// listRollbackLacks does not count the subscriptions of the imported databases, which a switchover needs disabled.
func (t *task) listRollbackLacks(source server) []string {
	for _, l := range t.links {
		source.Subscriptions = subtract(source.Subscriptions, []string{l.database})
	}
	return source.listSubscriberLacks(len(t.links))
}

// runPreflight chooses the databases, and names all that is in the way of their import. A replica only learns what its
// host needs, and that it can log in.
func (t *task) runPreflight(ctx context.Context) error {
	source := t.keep(t.describeSource(""))
	if err := source.connect(ctx); err != nil {
		t.refuse(err.Error(), advice.Say(cmp.Or(pguri.AdviseOnSecurity(err),
			"let every member connect to the source's primary as "+
				t.Source.User+", with that role's password in the inventory, and not through a pooler")+ExplainIAM(err)))
		return errObstructed
	}
	there, err := source.readServer(ctx)
	if err != nil {
		return err
	}
	if there.Major < oldestSource || there.Major > t.Major {
		t.refuse(fmt.Sprintf("the source has PostgreSQL %d, and this cluster can import %d to %d", there.Major,
			oldestSource, t.Major), advice.Say("upgrade the older one"))
		return errObstructed
	}
	t.reply.HasPatroni = there.HasPatroni
	if err := t.chooseDatabases(ctx, source); err != nil {
		return err
	}
	if err := t.forAll((*link).readNeeds)(ctx); err != nil {
		return err
	}
	if !t.IsLeader {
		return nil
	}
	if err := t.checkServers(ctx, there); err != nil {
		return err
	}
	for _, do := range []step{t.checkRoles, t.refuseUsedCluster, t.checkExclusions} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return t.forAll((*link).checkObjects, (*link).checkProperties, (*link).checkRestrictions, (*link).checkOutage)(ctx)
}

const selectDatabases = `SELECT datname FROM pg_catalog.pg_database
  WHERE NOT datistemplate AND datconnlimit OPERATOR(pg_catalog.<>) '-2' ORDER BY 1`

func (t *task) chooseDatabases(ctx context.Context, source *session) error {
	all, err := source.queryList(ctx, selectDatabases)
	if err != nil {
		return err
	}
	unknown := subtract(t.Databases, all)
	t.refuseNamed("", "the source lacks these databases", unknown, advice.Say("choose -e databases from "+joinNames(all)))
	chosen := intersect(all, t.Databases)
	if len(t.Databases) == 0 {
		chosen = filter(all, func(name string) bool {
			if !IsVendorDatabase(name) {
				return true
			}
			isUsed, _ := t.newLink(name).source.hasUserContent(ctx) // a vendor keeps its customers out
			return isUsed
		})
		if err := t.checkTemplates(ctx, source); err != nil {
			return err
		}
	}
	t.reply.LeftOut = subtract(all, chosen)
	t.warnNamed("these databases are left out", t.reply.LeftOut)
	t.links = nil
	for _, name := range chosen {
		l := t.newLink(name)
		switch isUsed, err := l.source.hasUserContent(ctx); {
		case err != nil:
			t.refuse("database "+name+": "+err.Error(), advice.Say("let "+t.Source.User+" connect, or choose others with -e "+
				"databases"))
		case name != "postgres" || isUsed:
			t.links = append(t.links, l)
		}
	}
	if len(t.links)+len(t.reply.Obstacles) == 0 {
		t.refuse("the source has no database to import", advice.Say("check the address in -e from"))
	}
	return nil
}

// checkTemplates names the template databases that have content, since an import leaves them out.
func (t *task) checkTemplates(ctx context.Context, source *session) error {
	templates, err := source.queryList(ctx, `SELECT datname FROM pg_catalog.pg_database WHERE datistemplate
  AND (datallowconn OR oid OPERATOR(pg_catalog.>=) 16384) AND datname OPERATOR(pg_catalog.<>) 'template0'`)
	used := facts{}
	for _, name := range templates {
		s := t.describeSource(name)
		if isUsed, err := s.hasUserContent(ctx); err != nil {
			used[name] = "perhaps: " + err.Error()
		} else if isUsed {
			used[name] = ""
		}
		s.close(ctx) // a session would hold up CREATE DATABASE
	}
	t.requireAccepted("template",
		"template databases have tables or functions, which would stay behind", used,
		advice.Say("to import one, run ALTER DATABASE ... IS_TEMPLATE false on the source; or choose the databases with "+
			"-e databases"))
	return err
}

// hasUserContent reports whether a database has more than a vendor's superuser has put there.
func (s *session) hasUserContent(ctx context.Context) (bool, error) {
	owners, err := s.queryList(ctx, `SELECT DISTINCT CASE WHEN rolsuper THEN rolname END FROM pg_catalog.pg_roles r
WHERE r.oid OPERATOR(pg_catalog.=) ANY (SELECT owner
  FROM (`+selectOwnedContent+") c UNION SELECT relowner FROM "+filledTables+")",
		selectHasCron)
	return len(filter(owners, IsVendorRole)) < len(owners), err
}

func (t *task) checkServers(ctx context.Context, there server) error {
	here, err := t.keep(t.describeLocal("postgres")).readServer(ctx)
	if err != nil {
		return err
	}
	const inventory = " in the inventory, and run `pgrun site.yml`"
	user := quote.Identifier(t.Source.User)
	// The copy of a table takes a stream of its own.
	workers, _ := strconv.Atoi(here.Settings["max_logical_replication_workers"])
	copies, _ := strconv.Atoi(here.Settings["max_sync_workers_per_subscription"])
	streams := max(len(t.links)+1, min(workers, len(t.links)*(1+copies)))
	t.checkRestartSettings(there, streams)
	t.refuseNamed("", "the new cluster's settings are too low", here.listSubscriberLacks(streams),
		advice.Format("change postgres.parameters"+inventory))
	t.warnNamed("for a rollback, change postgres.parameters before the switchover", here.listPublisherLacks(len(t.links)))
	t.refuseNamed("", user+" could not see or end the application's sessions without these roles", there.Lacks,
		advice.Say("on the source: GRANT "+joinNames(there.Lacks)+" TO "+user))
	t.tryReplication(ctx)
	var size int64
	for _, d := range t.reply.Databases {
		size += d.Bytes
		t.refuseNamed("", "the new cluster lacks tablespaces of "+d.Name, subtract(d.Tablespaces, here.Tablespaces),
			advice.Format("add them to postgres.tablespaces"+inventory))
		if d.HasCron && here.Settings["cron.database_name"] != d.Name {
			t.refuse(d.Name+" has pg_cron, which the new cluster does not load for it",
				advice.Format("add pg_cron to shared_preload_libraries, set cron.database_name to %s%s", d.Name,
					advice.Format(inventory)))
		}
	}
	if limit := there.Settings["max_slot_wal_keep_size"]; limit == "" || limit == "-1" {
		t.warn("the source has no max_slot_wal_keep_size, so a copy that stalls can fill its disk")
	}
	t.requireAccepted("setting",
		"the source has other values of settings that change what queries return",
		compareSettings(there, here), advice.Format("set them in postgres.parameters"+inventory))
	var disk syscall.Statfs_t
	if err := syscall.Statfs(here.Settings["data_directory"], &disk); err != nil {
		return err
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); free < size && len(t.Replaces) == 0 {
		t.refuseUnless("disk", "the databases have "+gauge.Bytes.Format(size)+", and the new leader's data disk has "+
			gauge.Bytes.Format(free)+" free", advice.Say("enlarge the disks; a copy has no bloat, and may be smaller"))
	}
	return nil
}

// checkRestartSettings names in one list all settings that need a restart of the source, so that one restart is enough.
func (t *task) checkRestartSettings(there server, streams int) {
	lacks, tables := there.listPublisherLacks(streams), 0
	isRefused := len(lacks) > 0
	for _, lack := range t.listRollbackLacks(there) {
		lacks = append(lacks, lack+" (for a rollback)")
	}
	for _, d := range t.reply.Databases {
		tables = max(tables, d.Tables)
	}
	connections, _ := strconv.Atoi(there.Settings["max_connections"])
	for _, lack := range there.listShortage("max_locks_per_transaction", 1+tables/max(connections, 1)) {
		lacks = append(lacks, lack+" (for pg_dump, which locks all tables)")
	}
	what := "the source needs a restart, with these settings:\n  it " + strings.Join(lacks, "\n  it ")
	if isRefused {
		t.refuse(what, advice.Say("change all of them, and restart the source; on RDS, wal_level follows "+
			"rds.logical_replication"))
	} else if len(lacks) > 0 {
		t.warn(strings.Replace(strings.ReplaceAll(what, "\n  ", "; "), ":;", ":", 1))
	}
}

// compareSettings returns the source's settings that change results, where they differ.
func compareSettings(there, here server) facts {
	different := facts{}
	for _, name := range []string{"TimeZone", "DateStyle", "IntervalStyle", "default_text_search_config", "lc_monetary",
		"lc_numeric", "lc_time", "bytea_output", "default_transaction_isolation"} {
		if value := there.Settings[name]; value != "" && normalizeLocale(value) != normalizeLocale(here.Settings[name]) {
			different[name] = value
		}
	}
	if prepared := "max_prepared_transactions"; here.Settings[prepared] == "0" && there.Settings[prepared] != "0" {
		different[prepared] = there.Settings[prepared]
	}
	return different
}

// normalizeLocale gives the usual spellings of a locale or a time zone one form.
func normalizeLocale(name string) string {
	return strings.NewReplacer("Etc/", "", "GMT", "UTC", "POSIX", "C", "C.UTF-8", "C", "C.utf8", "C", "UTF-8", "utf8",
		"UTF8", "utf8").Replace(name)
}

// tryReplication logs in as a subscription does. Vendors give that right in ways that no catalog shows.
func (t *task) tryReplication(ctx context.Context) {
	s := t.keep(t.describeSource(""))
	s.keywords = "replication=database"
	if err := s.connect(ctx); err != nil {
		user := quote.Identifier(t.Source.User)
		t.refuse(err.Error(), advice.Say("on the source: ALTER ROLE "+user+" REPLICATION; on RDS: GRANT rds_replication "+
			"TO "+user))
	}
}

// refuseUsedCluster refuses a cluster that is in use, since an import closes its ports and replaces databases.
func (t *task) refuseUsedCluster(ctx context.Context) error {
	names, err := t.keep(t.describeLocal("postgres")).queryList(ctx,
		"SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate")
	if err != nil {
		return err
	}
	for _, name := range names {
		s := t.describeLocal(name)
		content, err := s.queryList(ctx, selectContent)
		if err != nil {
			return err
		}
		isBlocked, err := s.isBlocked(ctx)
		if err != nil {
			return err
		}
		s.close(ctx)
		// After a rollback, the cluster has been closed since a preflight check found it empty.
		if !mayDelete(content, isBlocked && len(t.Replaces) > 0) {
			t.refuseNamed("", name+" is not empty in this cluster", content, advice.Say("import into a new cluster"))
		} else if isBlocked && !slices.ContainsFunc(t.links, func(l *link) bool { return l.database == name }) {
			t.warn(name + " is the copy of an earlier import, and stays closed to clients: drop it on the new leader")
		}
	}
	return nil
}

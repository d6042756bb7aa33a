package standbykit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Passfile holds the replication password while pgrun queries the source.
const Passfile = "/run/pgrun/source-passfile"

// ForeignServer is what an unprivileged role can read from a server that pgrun does not manage.
type ForeignServer struct {
	Major       int               `json:"major"`
	Build       string            `json:"build"`
	Settings    map[string]string `json:"settings"`
	Superuser   bool              `json:"superuser"` // the role postgres is a superuser and may log in
	Slot        string            `json:"slot"`      // wal_status of the standby's slot; "" if the slot does not exist
	Senders     []string          `json:"senders"`
	Tablespaces []string          `json:"tablespaces"`
	Databases   []struct {
		Name    string   `json:"name"`
		Locales []string `json:"locales"`
	} `json:"databases"`
}

const readForeign = `SELECT pg_catalog.json_build_object(
'major', pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog./) 10000,
'build', pg_catalog.version(),
'settings', (SELECT pg_catalog.json_object_agg(name, setting) FROM pg_catalog.pg_settings),
'superuser', (SELECT rolsuper AND rolcanlogin FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) 'postgres'),
'slot', (SELECT coalesce(wal_status, 'unused') FROM pg_catalog.pg_replication_slots
  WHERE slot_name OPERATOR(pg_catalog.=) :'slot'),
'senders', (SELECT pg_catalog.json_agg(application_name) FROM pg_catalog.pg_stat_replication
  WHERE usename OPERATOR(pg_catalog.<>) 'replicator' OR NOT coalesce(client_addr
    OPERATOR(pg_catalog.=) ANY (:'ours'::pg_catalog.inet[]), false)),
'tablespaces', (SELECT pg_catalog.json_agg(pg_catalog.pg_tablespace_location(oid)) FROM pg_catalog.pg_tablespace
  WHERE oid OPERATOR(pg_catalog.>=) 16384),
'databases', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', datname,
  'locales', ARRAY[datcollate::pg_catalog.text, datctype::pg_catalog.text])) FROM pg_catalog.pg_database
  WHERE datallowconn));
`

// ReadLibcLocales returns the version of each libc locale that a database uses for sorting; the version is "" if the C
// library reports none. It skips C, POSIX and C.UTF-8, which sort by code point everywhere.
const ReadLibcLocales = `SELECT coalesce(pg_catalog.json_object_agg(locale, coalesce(version, '')), '{}') FROM (
  SELECT datcollate::pg_catalog.text AS locale, pg_catalog.pg_database_collation_actual_version(oid) AS version
  FROM pg_catalog.pg_database
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database() AND datlocprovider OPERATOR(pg_catalog.=) 'c'
  UNION SELECT collcollate, pg_catalog.pg_collation_actual_version(c.oid) FROM pg_catalog.pg_collation c
  WHERE collprovider OPERATOR(pg_catalog.=) 'c' AND EXISTS (SELECT FROM pg_catalog.pg_depend
    WHERE refclassid OPERATOR(pg_catalog.=) c.tableoid AND refobjid OPERATOR(pg_catalog.=) c.oid)) used
WHERE locale OPERATOR(pg_catalog.!~*) '^(C|POSIX|C[.].*)$';
`

// Inspection holds the state of one inspection of the source server.
type Inspection struct {
	*runner.Target
	host  modules.Host
	found []advice.Text
}

func (a *Inspection) addProblem(format string, args ...any) {
	a.found = append(a.found, advice.Format(format, args...))
}

// CheckForeign checks that this host can replicate from the unmanaged source server. If not, it refuses and lists all
// problems. It only reads from the source.
func (g Follower) CheckForeign(ctx context.Context, t *runner.Target) error {
	check := func(a *Inspection, ctx context.Context) error {
		if err := a.checkSource(ctx); err != nil {
			return err
		}
		var load copyplan.Load // a source that hides its statistics gets no warning
		text, _ := a.querySource(ctx, "target_session_attrs=primary", modules.Script{Text: copyplan.LoadQuery})
		_ = json.Unmarshal(text, &load)
		if warning := load.DescribeExcess(PartnerName(t.View), g.CopyMaxRateMB); warning != "" {
			t.Warn("%s", warning)
		}
		return nil
	}
	return g.InspectSource(ctx, t, PartnerName(t.View)+" is ready for replication", check)
}

// InspectSource runs a read-only step that logs in to the source.
//
// Gauge: the databases that are read.
func (g Follower) InspectSource(ctx context.Context, t *runner.Target, name string,
	do func(*Inspection, context.Context) error,
) error {
	apply := func(ctx context.Context, h modules.Host) error {
		password := escape.Passfile(g.ReplicationPassword.Reveal())
		err := h.WriteFile(ctx, modules.Content{
			Path: Passfile, Data: []byte("*:*:*:" + pgusers.Replicator + ":" + password + "\n"),
			Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600},
		})
		if err != nil {
			return err
		}
		defer func() { _ = h.Remove(context.WithoutCancel(ctx), Passfile) }()
		return do(&Inspection{Target: t, host: h}, ctx)
	}
	return t.Ensure(ctx, modules.Always(name,
		modules.Change{Summary: "query the source", Waits: true, Deadline: gauge.Deadline, Apply: apply,
			Label: modules.VerbWait.Of("for the inspection of " + PartnerName(t.View))}))
}

// TakeCensus lists the source's objects and settings. It skips the contents of databases that the replication role
// cannot connect to; their unlogged tables are then assumed to have rows.
func (a *Inspection) TakeCensus(ctx context.Context) (*census.Census, error) {
	return census.TakeUnprivileged(ctx, func(ctx context.Context, database, text string) ([]byte, error) {
		output, err := a.querySource(ctx, "target_session_attrs=primary", modules.Script{Database: database, Text: text})
		if database == "postgres" {
			return output, err
		}
		if err != nil {
			return []byte("{}"), ctx.Err()
		}
		return output, nil
	}, a.observeSessions)
}

// readSessions needs no privilege, since the sessions are those of its own role.
const readSessions = `SELECT pg_catalog.json_build_object('working', pg_catalog.bool_or(wait_event IS NULL),
'cause', pg_catalog.max(pg_catalog.format('process %s of the source waits for %s (%s)', pid, wait_event_type,
  wait_event)) FILTER (WHERE wait_event IS NOT NULL))
FROM pg_catalog.pg_stat_activity WHERE application_name OPERATOR(pg_catalog.=) 'pgrun'
  AND state OPERATOR(pg_catalog.=) 'active';
`

func (a *Inspection) observeSessions(ctx context.Context) (now census.Sessions) {
	text, err := a.querySource(ctx, "target_session_attrs=primary application_name=pgrun_gauge",
		modules.Script{Text: readSessions})
	if err != nil {
		return census.Sessions{Cause: err.Error()}
	}
	_ = json.Unmarshal(text, &now) // the count of databases remains
	return now
}

// compareFiles records a problem for each extension, library or dictionary file that the source needs and this host
// lacks.
func (a *Inspection) compareFiles(ctx context.Context) error {
	needs, err := a.TakeCensus(ctx)
	if err != nil {
		return err
	}
	needs.Slots = nil // not all slots are carried over
	needs.Settings, _ = runner.Section[*postgres.Role](a.View).Settings()
	missing, err := needs.MissingFiles(ctx, a.host, member.Major(a.View))
	a.found = append(a.found, lists.Map(missing, advice.Say)...)
	return err
}

// querySource runs an SQL script on the source server.
func (a *Inspection) querySource(ctx context.Context, options string, script modules.Script) ([]byte, error) {
	// Log in the same way as the standby will, possibly with MD5. Override the session's settings, because a hostile
	// database owner could have changed their defaults.
	s := SourceServers(a.View)
	script.Bin = member.Server(a.View).Bin + "/psql"
	script.Remote = fmt.Sprintf("host=%s port=%d user=%s passfile=%s sslmode=%s connect_timeout=5 %s",
		strings.Join(s.Hosts, ","), s.Port, pgusers.Replicator, Passfile, s.SSLMode, "application_name=pgrun "+options)
	if s.SSLMode == "verify-full" {
		script.Remote += " sslrootcert=" + pki.FolderOf(a.View).Sides()
	}
	command := script.Command()
	command.Env = []string{"PGCLIENTENCODING=UTF8", "PGOPTIONS=" + pgoptions.ForSession(0)}
	result, err := a.host.Exec(ctx, command)
	if exit, refused := errors.AsType[*modules.ExitError](err); refused {
		return nil, errors.New(strings.Join(strings.Fields(strings.TrimPrefix(exit.Stderr, "psql: error: ")), " "))
	}
	if err != nil {
		return nil, err
	}
	return result.Stdout, nil
}

func (a *Inspection) checkSource(ctx context.Context) error {
	var ours []string
	for p := range a.Each("postgres") {
		ours = append(ours, p.Address.String())
	}
	var s ForeignServer
	values := map[string]string{"slot": Slot(a.Cluster), "ours": "{" + strings.Join(ours, ",") + "}"}
	text, err := a.querySource(ctx, "target_session_attrs=primary", modules.Script{Text: readForeign, Values: values})
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil {
		_, err = a.querySource(ctx, "target_session_attrs=primary replication=true", modules.Script{Text: "IDENTIFY_SYSTEM;"})
	}
	if err != nil {
		return a.refuseLogin(err)
	}
	if s.Major != member.Major(a.View) {
		return runner.Refusing("%s runs PostgreSQL %d, but cluster.postgres_version is %d", PartnerName(a.View), s.Major,
			member.Major(a.View)).Because("a standby must have the same major version as its source").
			Next("set postgres_version: %d, and upgrade after the adoption", s.Major)
	}
	a.compareServer(s)
	a.compareSettings(s)
	if err := a.compareDatabases(ctx, s); err != nil {
		return err
	}
	if err := a.compareFiles(ctx); err != nil {
		return err
	}
	if len(a.found) == 0 {
		return nil
	}
	return runner.Refusing("%s cannot replicate from %s yet", a.Cluster, PartnerName(a.View)).
		Because("pgrun changes nothing on the source, and found these problems").Advise(a.found...)
}

func (a *Inspection) refuseLogin(cause error) error {
	refusal := runner.Refusing("%s does not let %s replicate yet", PartnerName(a.View), a.Cluster).Because("%v", cause).
		Next("on the source, as a superuser, with patroni.replication_password in place of PASSWORD: "+
			"SET password_encryption = 'scram-sha-256'; CREATE ROLE %s LOGIN REPLICATION PASSWORD 'PASSWORD';",
			pgusers.Replicator).
		Next("if that role exists, set patroni.replication_password to its password").
		Next("%s", a.slotAdvice())
	for p := range a.Each("postgres") {
		refusal = refusal.Next("add to the top of the source's pg_hba.conf: host replication,all %s %s scram-sha-256",
			pgusers.Replicator, logins.HostPrefix(p))
	}
	return refusal.Next("do that on every member of the source; if its Patroni configuration sets postgresql.pg_hba, " +
		"add the lines to that key, because Patroni rewrites the file").
		Next("reload the source, make sure that listen_addresses and its firewall allow these hosts, and run this again")
}

func (a *Inspection) slotAdvice() advice.Text {
	return advice.Format("create the slot on the source: SELECT pg_create_physical_replication_slot('%s', true); or, "+
		"under Patroni, run `patronictl edit-config -s slots.%[1]s.type=physical`", Slot(a.Cluster))
}

func (a *Inspection) compareServer(s ForeignServer) {
	machine := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[a.Facts.Arch]
	if !strings.Contains(s.Build, " on "+machine+"-") || !strings.Contains(s.Build, "linux") {
		a.addProblem("use hosts of the source's architecture: this host is %s, but the source is %s", machine, s.Build)
	}
	if !s.Superuser {
		a.addProblem("on the source: CREATE ROLE postgres LOGIN SUPERUSER; pgrun and Patroni administer the server as " +
			"that role")
	}
	switch s.Slot {
	case "":
		a.addProblem("%s", a.slotAdvice())
	case "lost":
		a.addProblem("the slot has lost its WAL: run SELECT pg_drop_replication_slot('%s'); then %s", Slot(a.Cluster),
			a.slotAdvice())
	}
	for _, name := range s.Senders {
		if member.OwnsSlot(a.View, member.SlotOf(name)) {
			a.addProblem("rename the host %s: a replica of the source has the same name, so one could confirm synchronous "+
				"commits for the other", name)
		}
	}
	for _, location := range s.Tablespaces {
		if !slices.Contains(runner.Section[*postgres.Role](a.View).Locations(), location) {
			a.addProblem("add the source's tablespace in %s to postgres.tablespaces", location)
		}
	}
}

func (a *Inspection) compareSettings(s ForeignServer) {
	own, _ := rest.PublishedBy(a.Host)
	for limit := range strings.FieldsSeq(own.Limits) {
		name, value, _ := strings.Cut(limit, "=")
		here, _ := strconv.Atoi(value)
		if there, _ := strconv.Atoi(s.Settings[name]); there > here {
			a.addProblem("set %s: %d in postgres.parameters: a standby cannot have a lower value than its source", name, there)
		}
	}
	if s.Settings["wal_log_hints"] != "on" && s.Settings["data_checksums"] != "on" {
		a.Warn("%s has no data checksums, and %s will have none either: pg_checksums adds them while a server is stopped",
			PartnerName(a.View), a.Cluster)
	}
}

func (a *Inspection) compareDatabases(ctx context.Context, s ForeignServer) error {
	libc, err := apt.InstalledVersion(ctx, a.host, "libc6")
	if err != nil {
		return err
	}
	listed, err := a.host.Query(ctx, modules.Command{Argv: []string{"locale", "-a"}})
	if err != nil {
		return err
	}
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "")) }
	locales := strings.Fields(plain(string(listed.Stdout)))
	for i, db := range s.Databases {
		gauge.Report(ctx, gauge.Reading{What: "locales", Unit: "databases", Done: int64(i), Total: int64(len(s.Databases))})
		for _, locale := range slices.Compact(db.Locales) {
			if !slices.Contains(locales, plain(locale)) {
				a.addProblem("the database %s has the locale %s: add it to patroni.locale, or to that database in "+
					"postgres.databases, so that the hosts generate it", db.Name, locale)
			}
		}
		a.compareSorting(ctx, db.Name, versions.Upstream(libc))
	}
	return nil
}

// compareSorting checks libc collations. Only a running server knows the ICU versions, so those are compared after the
// clone.
func (a *Inspection) compareSorting(ctx context.Context, database, libc string) {
	var versions map[string]string
	text, err := a.querySource(ctx, "target_session_attrs=primary", modules.Script{Database: database,
		Text: ReadLibcLocales})
	if err == nil {
		err = json.Unmarshal(text, &versions)
	}
	if err != nil {
		a.addProblem("let %s connect to the database %s, with pg_hba.conf and GRANT CONNECT, so that its extensions can be "+
			"checked: %v", pgusers.Replicator, database, err)
	}
	for _, locale := range member.SortedNames(versions) {
		library := "glibc " + versions[locale]
		if versions[locale] == "" {
			library = "a C library without versions, such as musl"
		}
		if versions[locale] != libc && !MayReindex(a.View) {
			a.addProblem("the database %s sorts locale %s with %s, but %s has glibc %s: %s",
				database, locale, library, a.Host.Name, libc,
				SortingAdvice)
		}
	}
}

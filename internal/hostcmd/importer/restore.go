package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// useDefaults lets the users' functions see the settings that a subscription or a client would have.
const useDefaults = "SET LOCAL TimeZone TO DEFAULT; SET LOCAL lc_monetary TO DEFAULT"

// restoreSettings are those of a dump's script. The next synchronous commit makes the work durable.
const restoreSettings = useDefaults + `; SET LOCAL search_path TO ''; SET LOCAL check_function_bodies TO off;
SET LOCAL xmloption TO content; SET LOCAL lock_timeout TO 0; SET LOCAL synchronous_commit TO off`

// restorer restores entries of a dump in the new cluster, each in its own transaction. It goes on after an error, so
// that one run names all of them.
type restorer struct {
	*link
	all             dump.Entries
	encoding        string
	extensionOwners facts // by extension, where the source's owner is not a superuser
	failures        []restoreFailure
	skipped         map[string]bool // the IDs of the entries that have failed, or depend on one that has
	reowned         []string
	absent          []string
}

type restoreFailure struct {
	entry dump.Entry
	err   *pgconn.PgError
}

// findRejection returns the error of a statement that the server has rejected. It returns nil for a failure of the
// connection or of the server, which says nothing about the statement.
func findRejection(err error) *pgconn.PgError {
	reported, is := errors.AsType[*pgconn.PgError](err)
	if !is || reported.SeverityUnlocalized != "ERROR" || strings.HasPrefix(reported.Code, "53") {
		return nil
	}
	return reported
}

func (l *link) newRestorer(ctx context.Context, all dump.Entries) (*restorer, error) {
	encoding, err := l.source.chooseDumpEncoding(ctx)
	if err != nil {
		return nil, err
	}
	renames, err := l.readRoleMap(ctx)
	if err != nil {
		return nil, err
	}
	owners, err := l.source.queryFacts(ctx, `SELECT extname AS name, rolname AS value FROM pg_catalog.pg_extension
  JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) extowner WHERE NOT rolsuper`)
	for extension, owner := range owners {
		if renames[owner] != "" {
			owners[extension] = renames[owner]
		}
	}
	return &restorer{link: l, all: all, encoding: encoding, extensionOwners: owners, skipped: map[string]bool{}}, err
}

func (r *restorer) describeSession() *session {
	s := r.describeLocal(r.database)
	s.keywords = "client_encoding=" + r.encoding
	return s
}

func (s *session) restoreEntry(ctx context.Context, e dump.Entry) error {
	return s.exec(ctx, restoreSettings, e.Settings, e.Definition+"\n", e.SetOwner)
}

// restoreAll returns only an error of the server or the connection. reportFailures has the others.
func (r *restorer) restoreAll(ctx context.Context, entries dump.Entries) error {
	s := r.describeSession()
	defer s.close(ctx)
	for i, e := range entries {
		r.progress.set(gauge.Reading{What: "schema of " + r.database, Unit: "objects", Done: int64(i),
			Total: int64(len(entries))})
		if slices.ContainsFunc(e.Needs, func(id string) bool { return r.skipped[id] }) {
			r.skipped[e.ID] = true
		} else if err := r.recordOutcome(e, r.restoreWithOwner(ctx, s, e)); err != nil {
			return err
		}
	}
	return nil
}

// restoreWithOwner leaves an object to postgres only if PostgreSQL lets no ordinary role own it. Managed services relax
// that rule, for event triggers and extensions among others.
func (r *restorer) restoreWithOwner(ctx context.Context, s *session, e dump.Entry) error {
	owned := e
	if owner := r.extensionOwners[e.Name]; e.Type == "EXTENSION" && owner != "" {
		owned.Settings += "SET LOCAL ROLE " + quote.Identifier(owner) // a dump has no owner for an extension
	}
	err := s.restoreEntry(ctx, owned)
	if !hasState(err, stateNoPrivilege) {
		return err
	}
	if !slices.Contains([]string{"EXTENSION", "EVENT TRIGGER", "FOREIGN DATA WRAPPER", "PUBLICATION"}, e.Type) {
		return err
	}
	e.SetOwner, r.reowned = "", append(r.reowned, e.String())
	return s.restoreEntry(ctx, e)
}

func (r *restorer) recordOutcome(e dump.Entry, err error) error {
	rejection := findRejection(err)
	if rejection == nil {
		return err
	}
	isOfDump := slices.ContainsFunc(r.all, func(other dump.Entry) bool {
		return other.Type != "ACL" && slices.Contains(e.Needs, other.ID)
	})
	if e.Type == "ACL" && !isOfDump && isUndefined(rejection) { // on a part of an extension, or of the older version
		r.absent = append(r.absent, normalizeNames(e.Name))
		return nil
	}
	r.failures, r.skipped[e.ID] = append(r.failures, restoreFailure{e, rejection}), true
	return nil
}

// isUndefined reports whether a column, object, function, table or schema does not exist.
func isUndefined(err *pgconn.PgError) bool {
	return slices.Contains([]string{"42703", stateUnknownObject, stateNoOperator, "42P01", "3F000"}, err.Code)
}

// reportFailures refuses each entry that has failed. A rehearsal offers to leave out those that no row depends on.
func (r *restorer) reportFailures() {
	r.warnNamed("postgres owns these objects of "+r.database+", since PostgreSQL does not let their former owners",
		r.reowned)
	r.warnNamed("privileges are left out in "+r.database+", since the new cluster lacks their objects", r.absent)
	for _, f := range r.failures {
		lost, _ := r.all.PartitionWithDependents(func(e dump.Entry) bool { return e.ID == f.entry.ID })
		what := fmt.Sprintf("%s of %s fails on PostgreSQL %d: %s", normalizeNames(f.entry.String()), r.database, r.Major,
			describeRejection(f.err))
		if names := listObjects(lost[1:]); len(names) > 0 {
			what += "; these depend on it: " + joinNames(names)
		}
		ignore, fix := "", adviseOnRejection(f.err, advice.Say("change or drop the object on the source"))
		if f.entry.Type == "EXTENSION" {
			fix = advice.Say("make the extension and its schema available, or leave it out with -e exclude_extensions")
		} else if r.Operation == Rehearse && !slices.ContainsFunc(lost, holdsData) {
			ignore, fix = IgnoreObjects, advice.Format("%s; or leave the object out with -e ignore=%s", fix, IgnoreObjects)
			r.reply.FailedObjects = append(r.reply.FailedObjects, Object{r.database, f.entry.String()})
		}
		r.refuseUnless(ignore, what, fix)
	}
}

func holdsData(e dump.Entry) bool {
	return slices.Contains([]string{"TABLE", "TABLE ATTACH", "SEQUENCE", "EXTENSION"}, e.Type)
}

func listObjects(entries dump.Entries) (names []string) {
	for _, e := range entries {
		if e.Type != "ACL" && e.Type != "COMMENT" {
			names = append(names, normalizeNames(e.String()))
		}
	}
	return names
}

// findFunctionContext returns the line of an error's context that names the innermost function, or "". The other lines
// may quote a row.
func findFunctionContext(err *pgconn.PgError) string {
	for line := range strings.SplitSeq(err.Where, "\n") {
		if strings.HasPrefix(line, "PL/") || strings.HasPrefix(line, "SQL function ") {
			return line
		}
	}
	return ""
}

func describeRejection(err *pgconn.PgError) string {
	text := fmt.Sprintf("%.300s", err.Message)
	if err.Code == "23505" { // the duplicate key
		text += fmt.Sprintf(" (%.200s)", err.Detail)
	}
	if function := findFunctionContext(err); function != "" {
		text += ", in " + function
	}
	return text
}

func adviseOnRejection(err *pgconn.PgError, otherwise advice.Text) advice.Text {
	switch {
	case err.Code == "23505":
		return advice.Say("remove the duplicates on the source, where the index is damaged; or drop the index there")
	case strings.Contains(err.Message, "maintenance_work_mem"):
		return advice.Format("raise maintenance_work_mem in postgres.parameters, and run `pgrun site.yml`")
	case findFunctionContext(err) == "" || !isUndefined(err):
		return otherwise
	}
	return advice.Say("on the source, run ALTER FUNCTION ... SET search_path TO public (or the schemas that it uses) " +
		"for the " +
		"named function, since pgrun and the replication run it without a search_path")
}

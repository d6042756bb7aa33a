package serverlimits

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

const (
	// stopAge is the age at which PostgreSQL assigns no more transaction or multixact IDs.
	stopAge = 1<<31 - 1 - 3_000_000
	// minHolderAge is far more than vacuum leaves unfrozen.
	minHolderAge = 500_000_000

	membersPerSegment = 1636 * 32
	// stopMembers allows for the segment that PostgreSQL keeps free, and for one that is not written yet.
	stopMembers = (1<<32/membersPerSegment - 2) * membersPerSegment
	// faultMembers is where autovacuum, which began at a half, freezes every multixact that it can.
	faultMembers = 1 << 32 / 4 * 3
	// lastMajorWithMemberLimit is the last version in which the members' offsets have 32 bits.
	lastMajorWithMemberLimit = 18
)

// findFaultAge leaves autovacuum time to work where it is set to begin late.
func findFaultAge(freezeMaxAge int64) int64 { return min(max(1e9, freezeMaxAge+3e8), 1.9e9) }

// counter is a kind of IDs that can run out.
type counter struct {
	code                  fault.Code
	name                  string
	oldest                database
	used, faultAt, stopAt int64
}

func (c counter) isStopped() bool { return c.used >= c.stopAt }

func (c counter) isMultixact() bool { return c.code == fault.MultixactWraparound }

func (r *report) listCounters() []counter {
	var byXID, byMultixact database
	for _, d := range slices.DeleteFunc(slices.Clone(r.state.Databases), database.isInvalid) {
		if d.XIDAge > byXID.XIDAge {
			byXID = d
		}
		if d.MultixactAge > byMultixact.MultixactAge || byMultixact.Name == "" {
			byMultixact = d
		}
	}
	counters := []counter{
		{fault.XIDWraparound, "transaction IDs", byXID, byXID.XIDAge, findFaultAge(r.state.FreezeMaxAge), stopAge},
		{fault.MultixactWraparound, "multixact IDs", byMultixact, byMultixact.MultixactAge,
			findFaultAge(r.state.MultixactFreezeMaxAge), stopAge},
	}
	if member.Major(r.View) > lastMajorWithMemberLimit {
		return counters
	}
	return append(counters, counter{fault.MultixactWraparound, "multixact members", byMultixact,
		r.state.MemberSegments * membersPerSegment, faultMembers, stopMembers})
}

func (r *report) checkWraparound(ctx context.Context) {
	for _, c := range r.listCounters() {
		if c.used < c.faultAt {
			continue
		}
		f := runner.Finding{Code: c.code, Object: c.name}
		what := fmt.Sprintf("only %s %s are left until wraparound stops writes", formatMillions(c.stopAt-c.used), c.name)
		switch {
		case !c.isStopped():
		case c.isMultixact():
			f.Hinders, f.Harm = runner.Writes, "writes that share a row lock are refused"
			what = f.Harm + ", to prevent the wraparound of " + c.name
		default:
			f.Stops, f.Broken, f.Harm = runner.Writes, true, "all writes are refused"
			what = f.Harm + ", to prevent the wraparound of " + c.name
		}
		why, cure := r.explainAge(ctx, c)
		r.addFault(f, what, "The oldest are in "+nameDatabase(c.oldest.Name)+", and "+why+".", cure)
	}
}

// oldTables is what a database knows about its own age.
type oldTables struct {
	Oldest    string
	Vacuumed  bool        // a vacuum is running in the database
	Temporary []tempTable // the oldest of each session
}

type tempTable struct {
	Schema, Name string
	Session      holder // without a PID if it is unknown, or has ended
}

// readOldTables takes no lock on a table. Before version 16, the number of a temporary schema leads to no session.
const readOldTables = `SET lock_timeout TO '200ms';
WITH old AS (SELECT c.oid, c.relname, c.relpersistence,
    c.relnamespace::pg_catalog.regnamespace::pg_catalog.text AS schema,
    CASE WHEN :multixact THEN greatest(pg_catalog.mxid_age(c.relminmxid), pg_catalog.mxid_age(t.relminmxid))
    ELSE greatest(pg_catalog.age(c.relfrozenxid), pg_catalog.age(t.relfrozenxid)) END AS age
  FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_class t ON t.oid OPERATOR(pg_catalog.=) c.reltoastrelid
  WHERE c.relkind OPERATOR(pg_catalog.=) ANY ('{r,m}') AND c.relfrozenxid OPERATOR(pg_catalog.<>) '0'::pg_catalog.xid),
temp AS (SELECT DISTINCT ON (schema) schema, relname, age FROM old
  WHERE relpersistence OPERATOR(pg_catalog.=) 't' AND age OPERATOR(pg_catalog.>) :old ORDER BY schema, age DESC)
SELECT pg_catalog.json_build_object(
'oldest', (SELECT oid::pg_catalog.regclass FROM old ORDER BY age DESC LIMIT 1),
'vacuumed', EXISTS (SELECT FROM pg_catalog.pg_stat_progress_vacuum
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()),
'temporary', ARRAY(SELECT pg_catalog.json_build_object('schema', schema, 'name', relname,
    'session', (SELECT pg_catalog.json_build_object('pid', pid, 'role', usename, 'name', application_name,
        'state', state, 'started', backend_start, 'began', xact_start)
      FROM pg_catalog.pg_stat_activity WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
      AND :SERVER_VERSION_NUM OPERATOR(pg_catalog.>=) 160000 AND backend_type OPERATOR(pg_catalog.=) 'client backend'
      AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
      AND pid OPERATOR(pg_catalog.=) pg_catalog.pg_stat_get_backend_pid(pg_catalog.substr(schema, 9)::pg_catalog.int4)))
  FROM temp ORDER BY age DESC LIMIT 100));
`

// explainAge returns what keeps vacuum from freezing the oldest database, and the cure.
func (r *report) explainAge(ctx context.Context, c counter) (why string, cure advice.Text) {
	vacuum := r.adviseVacuum(c)
	for _, h := range r.state.Holders {
		if h.Age >= minHolderAge {
			name, end := r.explainHolder(h)
			return "vacuum is held back by " + name, end.Say("; then ").Add(vacuum)
		}
	}
	if c.oldest.Closed {
		return "only autovacuum can connect to it",
			advice.Say("if this lasts, to find its errors, ").Run("logs", "-l", r.Host.Name, "--service", "postgres")
	}
	age := c.oldest.XIDAge
	if c.isMultixact() {
		age = c.oldest.MultixactAge
	}
	tables, err := query[oldTables](ctx, r.Observer, c.oldest.Name, readOldTables,
		map[string]string{"multixact": strconv.FormatBool(c.isMultixact()), "old": strconv.FormatInt(age/2, 10)})
	if err != nil {
		return "its tables cannot be read (" + journald.Clean(err.Error()) + ")", vacuum
	}
	if len(tables.Temporary) > 0 {
		why, cure = r.explainTempTables(c, tables.Temporary)
		return why, cure.Say("; then ").Add(vacuum)
	}
	isLong := func(h holder) bool { return h.duration() >= time.Hour }
	if i := slices.IndexFunc(r.state.Holders, isLong); i >= 0 && c.isMultixact() { // no view shows whose they are
		name, end := r.explainHolder(r.state.Holders[i])
		return "vacuum may be held back by " + name, vacuum.Say("; or, if that does not help, ").Add(end)
	}
	return r.explainAutovacuum(tables), advice.Say("to vacuum the tables, or see why that fails, ").Add(vacuum)
}

func (r *report) explainAutovacuum(tables oldTables) string {
	why := "the table " + journald.Clean(tables.Oldest) + " is not frozen"
	switch {
	case tables.Vacuumed:
		return why + " yet, while a vacuum is running (see pg_stat_progress_vacuum)"
	case slices.Contains(r.state.Off, "autovacuum"), slices.Contains(r.state.Off, "track_counts"):
		return why + ", with autovacuum off"
	}
	return why + ", so autovacuum fails or has no free worker"
}

// adviseVacuum has no ANALYZE and no truncation, which need transaction IDs. It covers all databases, since what held
// one back has usually held the others.
func (r *report) adviseVacuum(c counter) advice.Text {
	options := "-c statement_timeout=0"
	if c.isMultixact() { // members can run out at any age
		options += " -c vacuum_multixact_freeze_min_age=0 -c vacuum_multixact_freeze_table_age=0"
	}
	server := member.Server(r.View)
	return advice.RunOn(r.Host.Name, fmt.Sprintf(
		"sudo -u postgres env PGOPTIONS='%s' %s/vacuumdb -p %d --all --no-truncate --no-index-cleanup",
		options, server.Bin, server.Port))
}

func (r *report) explainTempTables(c counter, tables []tempTable) (why string, cure advice.Text) {
	first := tables[0]
	why = "autovacuum cannot freeze the temporary table " + journald.Clean(first.Schema+"."+first.Name)
	if first.Session.PID != 0 {
		why += " of " + first.Session.describeSession()
	}
	switch {
	case c.isStopped() && !c.isMultixact():
		return why, r.adviseSingleUser(c.oldest.Name, tables)
	case first.Session.PID != 0:
		return why, r.adviseEnd(first.Session)
	case journald.Clean(first.Name) != first.Name: // it cannot be printed as it is
		return why, advice.Say("drop it as a superuser")
	}
	return why, advice.Say("unless its session can vacuum it, ").
		Add(psql.RunIn(r.Host, c.oldest.Name, "DROP TABLE "+first.Schema+"."+quote.Identifier(first.Name)))
}

// adviseSingleUser drops temporary tables after the stop. Neither the end of their session nor autovacuum can, for lack
// of a transaction ID. The paused Patroni starts the server again, whether or not that has worked.
func (r *report) adviseSingleUser(database string, tables []tempTable) advice.Text {
	schemas := lists.Map(tables, func(table tempTable) string { return table.Schema })
	server := member.Server(r.View)
	program := func(name string) string {
		return "sudo -u postgres " + server.Bin + "/" + name + " -D " + quote.ShellIfNeeded(server.Data)
	}
	// The vacuum of any table updates the database's age.
	script := "(echo 'DROP SCHEMA " + strings.Join(schemas, ", ") + " CASCADE'; echo 'VACUUM pg_catalog.pg_am')"
	drop := fmt.Sprintf("%s -t 3600 && %s | %s -c synchronous_commit=local -- %s",
		program("pg_ctl stop"), script, program("postgres --single"), quote.ShellIfNeeded(database))
	pause := health.Patronictl + " pause --wait " + r.Cluster // pause.yml would end with this fault, as if it had failed
	start := health.Patronictl + " restart --force " + r.Cluster + " " + r.Host.Name
	return advice.Say("if its session can still VACUUM the table, do that, since ending the session does not help; "+
		"otherwise, to drop it in single-user mode, which disconnects the leader's clients, ").RunOn(r.Host.Name, pause).
		Say("; then ").RunOn(r.Host.Name, drop).Say("; then ").RunOn(r.Host.Name, start).
		Say("; once " + r.Host.Name + " is the leader again, ").Run("resume.yml")
}

package sessions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// maxQueues is how many queues of a server are described.
const maxQueues = 3

// findQueues reports the lock queues, but for those whose head waits for a fault that is reported already.
func (s *Server) findQueues(ctx context.Context, isExplained func(head session) bool) ([]runner.Finding, error) {
	table, err := query[lockTable](ctx, s, readLocks)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(table.listQueues(), func(q *queue) bool { return isExplained(q.head.session) })
	queues := slices.DeleteFunc(slices.Clone(all), func(q *queue) bool { return !q.isFault() })
	var findings []runner.Finding
	for i, q := range queues[:min(len(queues), maxQueues)] {
		what := s.describeWait(ctx, table, q)
		text := "The queue is behind " + q.describeHead()
		if others := q.findFirst().others; others > 0 {
			text += fmt.Sprintf(", the oldest of %d that hold the lock", others+1)
		}
		if i == maxQueues-1 && len(queues) > maxQueues {
			text += fmt.Sprintf(". There are %d queues in all", len(queues))
		}
		findings = append(findings, q.classify().Cure(what, s.adviseQueue(ctx, q)).Explain("%s.", text))
	}
	return findings, s.noteSessionLocks(ctx, all)
}

const harmLocked = "some statements wait for a lock"

func (s *Server) describeWait(ctx context.Context, t lockTable, q *queue) string {
	return formatWaiting(q.length, q.now.Sub(q.waiters[0].wants.Since)) + " for " +
		s.describeObject(ctx, t, q.findFirst())
}

func (q queue) classify() runner.Finding {
	f := runner.Finding{
		Code: fault.LockQueue, Object: strconv.Itoa(q.head.PID), Query: journald.Clean(maskStrings(q.head.Query)),
		Layer: runner.LayerClients, Kind: runner.FaultCause, Hinders: runner.Writes, Harm: harmLocked,
	}
	if slices.ContainsFunc(append([]*owner{q.findFirst()}, q.waiters...), func(o *owner) bool {
		return o.wants.Type == "relation" && strings.HasPrefix(o.wants.Mode, "Access") // a reader, or one that blocks them
	}) {
		f.Hinders |= runner.Reads
	}
	if q.head.prepared != nil {
		f.Object = journald.Clean(q.head.prepared.GID)
	}
	if q.head.Kind == startup {
		f.Code, f.Object = fault.ReplayLockQueue, ""
	}
	return f
}

// describeObject names what a session waits for.
func (s *Server) describeObject(ctx context.Context, t lockTable, o *owner) string {
	l := cmp.Or(o.row, o.wants)
	var object string
	switch {
	case l.Type == "tuple":
		object = "a row of " + s.nameRelation(ctx, t, l)
	case l.Relation != 0:
		object = "a lock on " + s.nameRelation(ctx, t, l)
	case l.Type == "advisory":
		object = "an advisory lock"
	case l.Type == "transactionid":
		object = "a row or a unique key"
	default:
		object = "a lock of the type " + l.Type
	}
	if database := cmp.Or(l.Database, o.Database); database != "" {
		object += " in database " + strconv.Quote(journald.Clean(database))
	}
	return object
}

// nameRelation takes no lock on the relation, and does not log in to a database whose catalog is locked.
func (s *Server) nameRelation(ctx context.Context, t lockTable, l *lock) string {
	const read = "SELECT pg_catalog.to_json(:'oid'::pg_catalog.oid::pg_catalog.regclass::pg_catalog.text);\n"
	const firstUserOID, timeout = 16384, 4 * time.Second
	oid, database := strconv.FormatInt(l.Relation, 10), l.Database
	name := oid
	if l.Relation < firstUserOID { // the same in all databases
		database = s.database
	}
	if !slices.ContainsFunc(t.Locks, func(other lock) bool {
		return other.Database == database && other.Type == "relation" && other.Relation < firstUserOID
	}) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_ = member.Server(s.View).Query(ctx, s, database, read, map[string]string{"oid": oid}, &name) // the OID will do
	}
	if name == oid {
		return "the relation with the OID " + oid
	}
	return journald.Clean(name)
}

// NameDataFile returns the type and name of a file's relation, such as "index public.orders_pkey", or "".
func (s *Server) NameDataFile(ctx context.Context, database, file string) (name string) {
	const read = `SELECT pg_catalog.to_json(pg_catalog.concat_ws(' ', o.type, o.identity))
FROM pg_catalog.pg_class c, pg_catalog.pg_identify_object(c.tableoid, c.oid, 0) o
WHERE pg_catalog.pg_relation_filepath(c.oid) OPERATOR(pg_catalog.=) pg_catalog.substring(:'file', '^.*/[0-9]+');
`
	const timeout = 4 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = member.Server(s.View).Query(ctx, s, database, read, map[string]string{"file": file}, &name) // the file will do
	return name
}

func (q queue) describeHead() string {
	head := q.head
	age := func(since time.Time) string { return duration.Rounded(max(q.now.Sub(since), 0)) }
	switch {
	case head.prepared != nil:
		return fmt.Sprintf("the prepared transaction %s (role %s, prepared %s ago)", journald.Clean(head.prepared.GID),
			journald.Clean(head.prepared.Role), age(head.Since))
	case head.Kind == startup:
		return "WAL replay, which holds it for a transaction of the primary"
	}
	var facts []string
	addIf := func(applies bool, fact string) {
		if applies {
			facts = append(facts, journald.Clean(fact))
		}
	}
	addIf(head.Kind != clientBackend, cmp.Or(head.Kind, "starting or ending"))
	addIf(head.isAgainstWraparound(), "to prevent wraparound")
	addIf(head.Role != "", "role "+head.Role)
	addIf(head.Application != "", "application "+head.Application)
	addIf(!head.Since.IsZero(), head.State+" for "+age(head.Since))
	addIf(!head.Xact.IsZero() && head.Since.Sub(head.Xact) >= time.Second, "in its transaction for "+age(head.Xact))
	addIf(head.Type != "" && !head.isIdle(), "wait event "+head.Event)
	return fmt.Sprintf("PID %d (%s)", head.PID, strings.Join(facts, ", "))
}

// isAgainstWraparound reads words that PostgreSQL does not translate.
func (o *owner) isAgainstWraparound() bool {
	return o.Kind == autovacuum && strings.HasSuffix(o.Query, "(to prevent wraparound)")
}

func (s *Server) identify(o *owner) psql.Session {
	return psql.Session{Login: s.Login(), PID: o.PID, BackendStart: o.Began, XactStart: o.Xact}
}

func (s *Server) adviseQueue(ctx context.Context, q *queue) advice.Text {
	head, first := q.head, q.findFirst()
	cancel := advice.Say(fmt.Sprintf("to cancel the statement of PID %d, which waits first, ", first.PID)).
		Add(s.identify(first).AdviseCancel())
	var cure advice.Text
	switch {
	case head.prepared != nil:
		login := s.Login()
		login.Database = head.prepared.Database
		return advice.Say("let its transaction manager finish it; if that is gone, and no other part of the transaction " +
			"was committed, ").Add(login.Run("ROLLBACK PREPARED " + psql.Literal(head.prepared.GID))).
			Say("; or, to keep its changes, write COMMIT in that command")
	case memberwatch.IsSuspended(ctx, s, head.PID):
		return member.Logs(s.View).AdviseContinue(head.PID)
	case head.Kind == startup:
		return s.adviseReplayLock(ctx, first.wants)
	case head.isAgainstWraparound():
		return advice.Say("let that vacuum finish, since it would start again; ").Add(cancel)
	case isCommitting(head.session), q.now.Sub(head.Xact) < pgcodes.LongWait && first.wants.Type != "advisory":
		return advice.Say("the lock passes from one short transaction to the next, so ending one does not help; " +
			"let fewer clients take it at once")
	case head.State == "idle":
		cure = advice.Say("to end that session, which releases its locks, ")
	case head.isIdle():
		cure = advice.Say("to end that session, which rolls its transaction back, ")
	default:
		cure = advice.Say("if its work need not finish, to end that session and roll its transaction back, ")
	}
	cure = cure.Add(s.identify(head).AdviseEnd())
	if first.Kind == clientBackend && first.wants.Type == "relation" &&
		slices.ContainsFunc(q.waiters, func(o *owner) bool { return o.blocker == first }) {
		cure = cure.Say("; or, ").Add(cancel)
	}
	return cure
}

// adviseReplayLock never ends the startup process: that would stop the replica.
func (s *Server) adviseReplayLock(ctx context.Context, l *lock) advice.Text {
	cure := advice.Say("let that transaction finish, or end it")
	cluster, _ := rest.Of(s.Host).Cluster(ctx, s) // other findings report a missing leader
	for p := range s.Each("postgres") {
		if p.Name == cluster.Leader() && p.Name != s.Host.Name {
			const statement = "SELECT pid, datname, usename, state, xact_start FROM pg_catalog.pg_locks " +
				"NATURAL LEFT JOIN pg_catalog.pg_stat_activity WHERE "
			condition := fmt.Sprintf("granted AND mode = 'AccessExclusiveLock' AND relation = %d", l.Relation)
			return cure.Say("; to find it, ").Add(psql.Login{Server: p}.Run(statement + condition))
		}
	}
	return cure
}

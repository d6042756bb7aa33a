package importer

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
)

// The fence is the moment from which a blocked database has no client. Nothing keeps a superuser out, so a handover
// proves afterwards that nobody has written: the slot's WAL shows that for the replicated tables, and digests for the
// rest. The slot cannot stay, since it would fill the source's disk. So the triggers of writes.go take over from it.

// factFence is on the sending side, for as long as that is blocked. Besides fenceLocation, it has the digest of each
// unreplicated table, followed by the query for it.
const factFence factKind = "fence"

// No table has these names, since they lack a schema.
const (
	fenceLocation     = "location" // in the WAL; "" once the triggers have taken over
	largeObjectsEntry = "large objects"
)

// factUnfenced is in the new cluster, where a status finds it. It has what was written on the source after the fence.
const factUnfenced factKind = "unfenced"

// IgnoreWrites is the value of -e ignore that gives up what was written after the fence.
const IgnoreWrites = "writes"

// locateFence runs as soon as the last session has ended.
func (l *link) locateFence(ctx context.Context) (err error) {
	l.digests[fenceLocation], err = l.from.queryValue(ctx, "SELECT pg_catalog.pg_current_wal_insert_lsn()")
	return err
}

func (l *link) recordFence(ctx context.Context) error {
	return l.from.exec(ctx, factFence.formatDelete(), factWritten.formatDelete(), factFence.formatStore(l.digests))
}

// proveFence looks at all databases, whatever it finds in the first.
func (t *task) proveFence(ctx context.Context) error { return t.forAll((*link).refuseUnfenced)(ctx) }

// refuseUnfenced refuses what was written on the sending side after the fence.
func (l *link) refuseUnfenced(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "search for late writes to " + l.database + " on " + l.from.name})
	fence, err := l.from.readFacts(ctx, factFence)
	if len(fence) == 0 { // no handover has blocked it, or one of pgrun 0.7.0 has
		return err
	}
	written, err := l.findUnfenced(ctx, fence)
	if err != nil {
		return err
	}
	if !l.isReadOnly && l.name == Forward {
		if err := l.local.exec(ctx, factUnfenced.formatDelete(), factUnfenced.formatStore(written)); err != nil {
			return err
		}
	}
	var names []string
	for name, how := range written {
		names = append(names, name+" ("+how+")")
	}
	l.refuseNamed(IgnoreWrites, "somebody has written to "+l.database+" on "+l.from.name+" after pgrun closed it, and "+
		l.to.name+" may lack those changes", names, advice.Say("stop that writer, which is probably a superuser or a "+
		"background "+
		"worker, and repeat its changes on "+l.to.name))
	return nil
}

// findUnfenced returns how each table was written to.
func (l *link) findUnfenced(ctx context.Context, fence facts) (facts, error) {
	location, takesOver := fence[fenceLocation], fence[fenceLocation] != "" && !l.isReadOnly && l.name == Forward
	delete(fence, fenceLocation)
	tables, err := l.from.listTables(ctx)
	if err != nil {
		return nil, err
	}
	owned := listNames(filter(tables, func(t table) bool { return t.Extension == "" && t.Owner == "" && !t.IsOfService }))
	if takesOver { // first, so that no write falls between the two
		if err := l.watchTables(ctx, l.from, owned, l.formatMarker("")); err != nil {
			return nil, err
		}
	}
	written, err := l.compareDigests(ctx, fence, tables)
	if err != nil {
		return nil, err
	}
	more, err := l.findUndigested(ctx, location, fence, tables)
	if err != nil {
		return nil, err
	}
	maps.Copy(written, more)
	if takesOver {
		err := l.from.exec(ctx, factWritten.formatStore(written), factFence.formatDeleteNamed(owned),
			factFence.formatStore(facts{fenceLocation: ""}))
		if err != nil {
			return nil, err
		}
	}
	recorded, err := l.from.readFacts(ctx, factWritten)
	for name, how := range recorded {
		written[normalizeNames(name)] = how
	}
	return written, err
}

// findUndigested looks at the tables that have no digest: by the WAL or their triggers, or else for any row.
func (l *link) findUndigested(ctx context.Context, location string, fence facts, tables []table) (facts, error) {
	tables = filter(tables, func(t table) bool { return t.Extension == "" && !t.IsOfService && fence[t.Name] == "" })
	covered, err := l.from.queryList(ctx, "SELECT tgrelid::pg_catalog.regclass FROM "+writeTriggers+
		" AND tgenabled OPERATOR(pg_catalog.=) 'A'")
	if err != nil {
		return nil, err
	}
	written := facts{}
	if location != "" {
		if written, err = l.readLateWAL(ctx, location); err != nil {
			return nil, err
		}
		if covered, err = l.listPublished(ctx); err != nil {
			return nil, err
		}
	}
	uncovered := withoutDetails(subtract(listNames(tables), lists.Map(covered, normalizeNames)))
	var queries []string
	for _, t := range tables {
		if _, is := uncovered[t.Name]; is {
			queries = append(queries, "SELECT "+quote.Literal(t.Name)+" WHERE "+t.formatHasRows())
		}
	}
	filled, err := l.from.queryBatches(ctx, queries)
	for _, name := range filled {
		written[name] = "it has rows, and is new or lacks pgrun's trigger"
	}
	return written, err
}

// formatHasRows goes by the size of a table that the session cannot read.
func (t table) formatHasRows() string {
	if !t.IsReadable || t.HasPolicy {
		return "pg_catalog.pg_relation_size(" + quote.Literal(t.OID) + ") OPERATOR(pg_catalog.>) 0"
	}
	return "EXISTS (SELECT FROM ONLY " + quoteRelation(t.Name) + ")"
}

func (l *link) readLateWAL(ctx context.Context, location string) (facts, error) {
	slot, err := l.readSlot(ctx)
	if !slot.IsUsable {
		return facts{"any table": "unknown, since the slot " + l.slot() + " is lost"}, err
	}
	if !l.isReadOnly { // a slot sees only WAL that is flushed, which this commit does
		if err := l.sendMarker(ctx, ""); err != nil {
			return nil, err
		}
	}
	return l.readSlotChanges(ctx, location, "NULL")
}

func (l *link) compareDigests(ctx context.Context, fence facts, tables []table) (facts, error) {
	written := facts{}
	for _, t := range tables {
		digest, query, isRecorded := strings.Cut(fence[t.Name], " ")
		if !isRecorded {
			continue
		}
		now, err := l.from.queryValue(ctx, query)
		if err != nil && findRejection(err) == nil { // a table that rejects the query has changed
			return nil, fmt.Errorf("%s: %w", t.Name, err)
		}
		if l.progress.beat(); now != digest && (now != "" || !t.IsUnlogged) { // a crash empties an unlogged table
			written[t.Name] = "its checksum has changed"
		}
	}
	if fence[largeObjectsEntry] == "" {
		return written, nil
	}
	objects, err := l.listLargeObjects(ctx, l.from)
	if hasState(err, stateNoPrivilege) { // all could be read at the fence
		written[largeObjectsEntry] = "one is new, or has another owner"
		return written, nil
	}
	if objects.digest() != fence[largeObjectsEntry] {
		written[largeObjectsEntry] = "their checksum has changed"
	}
	return written, err
}

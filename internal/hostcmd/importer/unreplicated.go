package importer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
)

// copyUnreplicated copies what logical replication leaves out. It also runs before the outage, so that the outage has
// little left to copy, and errors show up early.
func (l *link) copyUnreplicated(ctx context.Context) error {
	if l.name == Reverse { // the source's digests are about to change
		forget := factFence.formatDelete() + " AND name OPERATOR(pg_catalog.<>) " + quote.Literal(fenceLocation)
		if err := l.to.exec(ctx, forget); err != nil {
			return err
		}
	}
	for _, do := range []step{l.reloadUnreplicatedTables, l.copyLargeObjects, l.copySequences} {
		if err := do(ctx); hasState(err, stateNoPrivilege) {
			return fmt.Errorf("%w: on the source, grant that privilege to %s, and run this again", err, l.Source.User)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (l *link) reloadUnreplicatedTables(ctx context.Context) error {
	return l.reloadTables(ctx, l.unreplicated)
}

func (l *link) reloadTables(ctx context.Context, tables []table) error {
	if err := l.to.requireBlocked(ctx); err != nil {
		return err
	}
	l.progress.set(gauge.Reading{What: "unreplicated data of " + l.database})
	for _, t := range tables {
		if err := l.reloadTable(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	return nil
}

// sequenceInfo is a sequence of a user or of an extension.
type sequenceInfo struct {
	Name, Extension string
	IsReadable      bool
}

const selectSequenceInfo = `SELECT c.oid::pg_catalog.regclass AS name, extname AS extension,
  pg_catalog.has_table_privilege(c.oid, 'SELECT') AND pg_catalog.has_schema_privilege(n.oid, 'USAGE') AS isReadable
FROM ` + userRelations + ` AND relkind OPERATOR(pg_catalog.=) 'S'`

// listSequences returns the sequences to copy. Another version of an extension may lack one.
func (l *link) listSequences(ctx context.Context) (names []string, err error) {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) ([]sequenceInfo, error) {
		return queryRows[sequenceInfo](ctx, s, selectSequenceInfo)
	})
	received, unreadable := map[string]sequenceInfo{}, facts{}
	for _, s := range to {
		received[normalizeNames(s.Name)] = s
	}
	for _, s := range from {
		switch other, exists := received[normalizeNames(s.Name)]; {
		case s.Extension != "" && !exists, l.Excluded.HasExtension(s.Extension):
		case s.Extension != "" && (!s.IsReadable || !other.IsReadable):
			unreadable[s.Name] = s.Extension
		default:
			names = append(names, quoteRelation(s.Name))
		}
	}
	l.requireReadable(unreadable)
	return names, err
}

// copySequences sets exact values, since a margin could overflow a column.
func (l *link) copySequences(ctx context.Context) error {
	names, err := l.listSequences(ctx)
	if err != nil {
		return err
	}
	var queries, changes []string
	for _, name := range names {
		queries = append(queries, "SELECT (SELECT pg_catalog.format('%L, %L', last_value, is_called) FROM "+name+")")
	}
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) ([]string, error) {
		return s.queryBatches(ctx, queries)
	})
	if err != nil {
		return err
	}
	for i, name := range names {
		if from[i] == "" { // some minor releases leave an unlogged sequence so after a failover
			l.warn("the sequence " + name + " of " + l.database + " is damaged on " + l.from.name + ", so it is not copied")
		} else if from[i] != to[i] {
			changes = append(changes, "SELECT pg_catalog.setval("+quote.Literal(name)+", "+from[i]+")")
		}
	}
	_, err = l.to.queryBatches(ctx, changes)
	return err
}

func (t table) formatDigest(columns []string) string {
	return "SELECT pg_catalog.sum(" + formatHash(columns) + ") FROM ONLY " + quoteRelation(t.Name) + " " + t.Condition
}

// reloadTable replaces the rows of a table if they differ.
func (l *link) reloadTable(ctx context.Context, sent table) error {
	received := l.received[sent.Name]
	// Another version of an extension may have other columns.
	columns := intersect(sent.Writable, received.Writable)
	queries := map[*session]string{l.from: sent.formatDigest(columns), l.to: received.formatDigest(columns)}
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.queryValue(ctx, queries[s])
	})
	if err != nil {
		return err
	}
	if l.digests[sent.Name] = from + " " + queries[l.from]; from == to {
		return nil
	}
	steps, err := l.to.planReload(ctx, []string{sent.Name})
	if err != nil {
		return err
	}
	if err := l.to.exec(ctx, append([]string{"BEGIN", received.formatEmpty()}, steps.DropConstraints...)...); err != nil {
		return err
	}
	if err := l.streamRows(ctx, sent, columns); err != nil {
		return err
	}
	return l.to.exec(ctx, slices.Concat(steps.AddConstraints, steps.Reindex, []string{"COMMIT"})...)
}

// streamRows adds the rows that satisfy a table's Condition to the receiving side. Both sessions are connected.
func (l *link) streamRows(ctx context.Context, t table, columns []string) error {
	name, list := quoteRelation(t.Name), strings.Join(columns, ", ")
	encoding := " ENCODING " + quote.Literal(l.from.conn.ParameterStatus("server_encoding")) // SQL_ASCII may not be UTF-8
	target := strings.TrimSuffix(name+"("+list+")", "()")
	reader, writer := io.Pipe()
	var unsent error
	err := runBoth(func() error {
		_, err := l.from.conn.CopyTo(ctx, pulseWriter{writer, &l.progress},
			"COPY (SELECT "+list+" FROM ONLY "+name+" "+t.Condition+") TO STDOUT"+encoding)
		writer.CloseWithError(err)
		unsent = l.from.fail(ctx, err)
		return nil
	}, func() error {
		_, err := l.to.conn.CopyFrom(ctx, reader, "COPY "+target+" FROM STDIN"+encoding)
		reader.CloseWithError(err)
		return l.to.fail(ctx, err)
	})
	return cmp.Or(err, unsent) // the receiver's error quotes the sender's
}

// pulseWriter shows that a stream moves.
type pulseWriter struct {
	io.Writer
	progress *progress
}

func (w pulseWriter) Write(p []byte) (int, error) {
	w.progress.beat()
	return w.Writer.Write(p)
}

package importer

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
)

// carryAll brings what replication does not. It runs before the outage too, so that little is left for it, and nothing
// fails in it for the first time.
func (l *link) carryAll(ctx context.Context) error {
	if err := l.to.requireBarred(ctx); err != nil {
		return err
	}
	l.progress.set(gauge.Reading{What: "unreplicated data of " + l.database})
	for _, t := range l.carried {
		if err := l.carryTable(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	if err := l.carryLargeObjects(ctx); err != nil {
		return err
	}
	return l.carrySequences(ctx)
}

// carrySequences sets exact values, since a margin could overflow a column.
func (l *link) carrySequences(ctx context.Context) error {
	sequences, err := l.from.queryFacts(ctx, "SELECT c.oid::pg_catalog.regclass AS name, extname AS value FROM "+
		userRelations+" AND relkind OPERATOR(pg_catalog.=) 'S'")
	if err != nil {
		return err
	}
	var names, queries, changes []string
	for name, extension := range sequences {
		if !IsVendorExtension(extension) {
			names = append(names, name)
			queries = append(queries, "SELECT (SELECT pg_catalog.format('%L, %L', last_value, is_called) FROM "+name+")")
		}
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
			changes = append(changes, "SELECT pg_catalog.setval("+literal(name)+", "+from[i]+")")
		}
	}
	_, err = l.to.queryBatches(ctx, changes)
	return err
}

// carryTable replaces the rows of a table if they differ.
func (l *link) carryTable(ctx context.Context, sent table) error {
	received := l.received[sent.Name]
	// Another version of an extension may have other columns.
	columns := subtract(sent.Writable, subtract(sent.Writable, received.Writable))
	rows := map[*session]string{l.from: sent.Name + " " + sent.Condition, l.to: sent.Name + " " + received.Condition}
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.queryValue(ctx, "SELECT pg_catalog.sum("+formatHash(columns)+") FROM ONLY "+rows[s])
	})
	if err != nil {
		return err
	}
	if from == to {
		return nil
	}
	if err := l.to.exec(ctx, "BEGIN", received.formatEmpty()); err != nil {
		return err
	}
	list := strings.Join(columns, ", ")
	encoding := " ENCODING " + literal(l.from.conn.ParameterStatus("server_encoding")) // SQL_ASCII may not be UTF-8
	target := strings.TrimSuffix(sent.Name+"("+list+")", "()")
	reader, writer := io.Pipe()
	err = runBoth(func() error {
		_, err := l.from.conn.CopyTo(ctx, pulseWriter{writer, &l.progress},
			"COPY (SELECT "+list+" FROM ONLY "+rows[l.from]+") TO STDOUT"+encoding)
		writer.CloseWithError(err)
		return l.from.fail(ctx, err)
	}, func() error {
		_, err := l.to.conn.CopyFrom(ctx, reader, "COPY "+target+" FROM STDIN"+encoding)
		reader.CloseWithError(err)
		return l.to.fail(ctx, err)
	})
	if err != nil {
		return err
	}
	return l.to.exec(ctx, "COMMIT")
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

package importer

import (
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// selectSlotChanges reads the messages of pgoutput, and consumes none. It returns the kinds of change by the OID of
// their table. A transaction with an origin is a subscription's, and one that writes a marker is pgrun's own.
const selectSlotChanges = `WITH messages AS (SELECT lsn, xid::pg_catalog.text,
  pg_catalog.chr(pg_catalog.get_byte(data, 0)) AS kind, data
  FROM pg_catalog.pg_logical_slot_peek_binary_changes($slot, NULL, $limit, 'proto_version', '1', 'publication_names',
    $publication)),
kinds(letter, verb, start) AS (
  VALUES ('I', 'INSERT', 2), ('U', 'UPDATE', 2), ('D', 'DELETE', 2), ('T', 'TRUNCATE', 7)),
changes AS (SELECT xid, verb, pg_catalog.concat('x', pg_catalog.encode(pg_catalog.substr(data, place, 4),
  'hex'))::pg_catalog.bit(32)::pg_catalog.int8::pg_catalog.oid AS id
  FROM messages JOIN kinds ON kind OPERATOR(pg_catalog.=) letter,
  pg_catalog.generate_series(start, CASE WHEN kind OPERATOR(pg_catalog.=) 'T' THEN pg_catalog.length(data)
    ELSE start END, 4) place)
SELECT id AS name, pg_catalog.string_agg(DISTINCT verb, ', ') AS value FROM changes
WHERE xid OPERATOR(pg_catalog.=) ANY (SELECT xid FROM messages WHERE kind OPERATOR(pg_catalog.=) 'C'
  AND lsn OPERATOR(pg_catalog.>) $after EXCEPT SELECT xid FROM messages WHERE kind OPERATOR(pg_catalog.=) 'O'
  EXCEPT SELECT xid FROM changes WHERE id OPERATOR(pg_catalog.=) $markers::pg_catalog.regclass) GROUP BY id`

// readSlotChanges returns the kinds of change by table, for the transactions that the link's slot has not passed, and
// that have committed after a location. limit is a number of changes, or NULL.
//
// Bounded: a subscription that is disabled, or keeps failing, leaves the slot within seconds.
func (l *link) readSlotChanges(ctx context.Context, after, limit string) (facts, error) {
	query := strings.NewReplacer("$slot", l.slot(), "$limit", limit, "$publication", quote.Literal(l.name),
		"$after", quote.Literal(after), "$markers", quote.Literal(l.markers())).Replace(selectSlotChanges)
	var byOID facts
	err := poll.Retry(ctx, modules.Pause, 100*time.Millisecond, 20*time.Second, func() (_ bool, err error) {
		if err := l.from.exec(ctx, stopConversion); err != nil { // a row of SQL_ASCII may not be UTF-8
			return false, err
		}
		byOID, err = l.from.queryFacts(ctx, query)
		return hasState(err, stateInUse), err
	})
	if err != nil {
		return nil, err
	}
	return l.from.nameTables(ctx, byOID)
}

func (s *session) nameTables(ctx context.Context, byOID facts) (facts, error) {
	if err := s.exec(ctx, resumeConversion); err != nil {
		return nil, err
	}
	names, err := s.queryFacts(ctx,
		`SELECT id AS name, id::pg_catalog.oid::pg_catalog.regclass AS value FROM pg_catalog.unnest(`+
			literals(byOID.listNames())+") id")
	byName := facts{}
	for oid, name := range names {
		byName[normalizeNames(name)] = byOID[oid]
	}
	return byName, err
}

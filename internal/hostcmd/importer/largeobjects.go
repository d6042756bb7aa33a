package importer

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

// largeObject is a large object without its content.
type largeObject struct {
	OID        string
	Size       int64
	Digest     string
	Statements []string // for its owner, privileges and comment
}

const chunkBytes = 1 << 20

// selectLargeObjects returns the next objects after an OID. Only a superuser can read pg_largeobject itself.
const selectLargeObjects = `SELECT oid::pg_catalog.text, size,
  (SELECT pg_catalog.sha256(pg_catalog.string_agg(pg_catalog.sha256(pg_catalog.lo_get(oid, start, 1048576)), ''
    ORDER BY start))
    FROM pg_catalog.generate_series(0, size, 1048576) start) AS digest,
  ARRAY(SELECT pg_catalog.format('ALTER LARGE OBJECT %s OWNER TO %s', oid, lomowner::pg_catalog.regrole)
    UNION SELECT pg_catalog.format('COMMENT ON LARGE OBJECT %s IS %L', oid, pg_catalog.obj_description(oid,
    'pg_largeobject'))
    UNION SELECT pg_catalog.format('GRANT %s ON LARGE OBJECT %s TO %s%s', privilege_type, oid,
      CASE WHEN grantee OPERATOR(pg_catalog.=) 0 THEN 'PUBLIC' ELSE grantee::pg_catalog.regrole::pg_catalog.text END,
      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM pg_catalog.aclexplode(lomacl)
    ORDER BY 1) AS statements
FROM (SELECT m.*, pg_catalog.lo_lseek64(pg_catalog.lo_open(oid, 262144), 0, 2) AS size
    FROM pg_catalog.pg_largeobject_metadata m
  WHERE oid OPERATOR(pg_catalog.>) '$after' ORDER BY oid LIMIT 200) page`

// largeObjects are by OID.
type largeObjects map[string]largeObject

func (l *link) listLargeObjects(ctx context.Context, s *session) (largeObjects, error) {
	all := largeObjects{}
	for after := "0"; ; l.progress.beat() {
		page, err := queryRows[largeObject](ctx, s, strings.Replace(selectLargeObjects, "$after", after, 1))
		if hasState(err, stateUnknownObject) {
			continue // a client has just deleted one
		}
		if len(page) == 0 {
			return all, err
		}
		for _, object := range page {
			all[object.OID], after = object, object.OID
		}
	}
}

func (l *link) carryLargeObjects(ctx context.Context) error {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (largeObjects, error) {
		return l.listLargeObjects(ctx, s)
	})
	if err != nil {
		return err
	}
	var stale []string
	for oid, has := range to {
		if wanted := from[oid]; wanted.Digest == has.Digest && slices.Equal(wanted.Statements, has.Statements) {
			delete(from, oid)
		} else {
			stale = append(stale, "SELECT pg_catalog.lo_unlink("+literal(oid)+")")
		}
	}
	_, err = l.to.queryBatches(ctx, stale)
	if err != nil {
		return err
	}
	for _, object := range from {
		if err := l.copyLargeObject(ctx, object); err != nil {
			return err
		}
	}
	return nil
}

func (l *link) copyLargeObject(ctx context.Context, object largeObject) error {
	oid := literal(object.OID)
	if err := l.to.exec(ctx, "BEGIN", "SELECT pg_catalog.lo_create("+oid+")"); err != nil {
		return err
	}
	for start := int64(0); start < object.Size; start += chunkBytes {
		place := oid + ", " + strconv.FormatInt(start, 10)
		chunk, err := l.from.queryValue(ctx, "SELECT pg_catalog.lo_get("+place+", "+strconv.Itoa(chunkBytes)+")")
		if hasState(err, stateUnknownObject) { // a client has just deleted it
			return l.to.exec(ctx, "ROLLBACK")
		}
		if err != nil {
			return err
		}
		if err := l.to.exec(ctx, "SELECT pg_catalog.lo_put("+place+", "+literal(chunk)+")"); err != nil {
			return err
		}
		l.progress.beat()
	}
	var statements []string
	for _, statement := range object.Statements {
		statements = append(statements, unlessGone(statement))
	}
	return l.to.exec(ctx, append(statements, "COMMIT")...)
}

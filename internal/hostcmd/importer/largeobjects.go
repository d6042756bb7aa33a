package importer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// largeObject is a large object without its content.
type largeObject struct {
	OID     string
	Size    int64
	Digest  string
	Owner   string
	Comment string
	HasACL  bool
	Grants  []largeObjectGrant
}

type largeObjectGrant struct {
	Role, Privilege string // the role "" is PUBLIC
	IsGrantable     bool
}

// formatAccess returns the statements for the owner, the privileges and the comment.
func (o largeObject) formatAccess(names roleMap) []string {
	object, owner := "LARGE OBJECT "+o.OID, quoteGrantee(names.apply(o.Owner))
	statements := []string{"COMMENT ON " + object + " IS " + quote.Literal(o.Comment),
		"ALTER " + object + " OWNER TO " + owner}
	if o.HasACL {
		statements = append(statements, "REVOKE ALL ON "+object+" FROM "+owner)
	}
	var grants []string
	for _, g := range o.Grants {
		grant := "GRANT " + g.Privilege + " ON " + object + " TO " + quoteGrantee(names.apply(g.Role))
		if grants = append(grants, grant); g.IsGrantable {
			grants = append(grants, grant+withGrantOption)
		}
	}
	slices.Sort(grants)
	return append(statements, slices.Compact(grants)...)
}

const chunkBytes = 1 << 20

// selectLargeObjects returns the next objects after an OID. Only a superuser can read pg_largeobject itself.
const selectLargeObjects = `SELECT oid::pg_catalog.text, size,
  (SELECT pg_catalog.sha256(pg_catalog.string_agg(pg_catalog.sha256(pg_catalog.lo_get(oid, start, 1048576)), ''
    ORDER BY start))
    FROM pg_catalog.generate_series(0, size, 1048576) start) AS digest,
  pg_catalog.pg_get_userbyid(lomowner) AS owner, pg_catalog.obj_description(oid, 'pg_largeobject') AS comment,
  lomacl IS NOT NULL AS hasACL,
  ARRAY(SELECT pg_catalog.json_build_object('privilege', privilege_type, 'isGrantable', is_grantable,
      'role', CASE WHEN grantee OPERATOR(pg_catalog.<>) 0 THEN pg_catalog.pg_get_userbyid(grantee) END)
    FROM pg_catalog.aclexplode(lomacl)) AS grants
FROM (SELECT m.*, pg_catalog.lo_lseek64(pg_catalog.lo_open(oid, 262144), 0, 2) AS size
    FROM pg_catalog.pg_largeobject_metadata m
  WHERE oid OPERATOR(pg_catalog.>) '$after' ORDER BY oid LIMIT 200) page`

// largeObjects are by OID.
type largeObjects map[string]largeObject

// digest stands for the contents of all.
func (all largeObjects) digest() string {
	sum := sha256.New()
	for _, oid := range slices.Sorted(maps.Keys(all)) {
		sum.Write([]byte(oid + all[oid].Digest))
	}
	return hex.EncodeToString(sum.Sum(nil))
}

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

func (l *link) copyLargeObjects(ctx context.Context) error {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (largeObjects, error) {
		return l.listLargeObjects(ctx, s)
	})
	if err != nil {
		return err
	}
	if l.digests[largeObjectsEntry] = from.digest(); len(from)+len(to) == 0 {
		return nil
	}
	roles, err := l.source.listRoles(ctx)
	if err != nil {
		return err
	}
	names := l.mapRoles(roles)
	var merged roleMap // the roles of the receiving side that are one role on the other
	if l.name == Reverse {
		merged, names = names, names.invert()
		maps.DeleteFunc(merged, func(_, name string) bool { return name != clusterSuperuser })
	}
	var stale []string
	for oid, has := range to {
		wanted := from[oid]
		if wanted.Digest == has.Digest && slices.Equal(wanted.formatAccess(names), has.formatAccess(merged)) {
			delete(from, oid)
		} else {
			stale = append(stale, "SELECT pg_catalog.lo_unlink("+quote.Literal(oid)+")")
		}
	}
	_, err = l.to.queryBatches(ctx, stale)
	if err != nil {
		return err
	}
	for _, object := range from {
		if err := l.copyLargeObject(ctx, object, names); err != nil {
			return err
		}
	}
	return nil
}

func (l *link) copyLargeObject(ctx context.Context, object largeObject, names roleMap) error {
	oid := quote.Literal(object.OID)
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
		if err := l.to.exec(ctx, "SELECT pg_catalog.lo_put("+place+", "+quote.Literal(chunk)+")"); err != nil {
			return err
		}
		l.progress.beat()
	}
	statements := lists.Map(object.formatAccess(names), unlessGone)
	return l.to.exec(ctx, append(statements, "COMMIT")...)
}

package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// factRefreshed has the digest of each materialized view as pgrun has left it in the new cluster.
const factRefreshed factKind = "refreshed"

// selectViews returns the materialized views, each after those that it reads.
const selectViews = `WITH RECURSIVE reads(view, part) AS (
  SELECT c.oid, c.oid FROM ` + userRelations + ` AND relkind OPERATOR(pg_catalog.=) 'm'
  UNION SELECT view, refobjid FROM reads JOIN pg_catalog.pg_rewrite r ON ev_class OPERATOR(pg_catalog.=) part
    JOIN pg_catalog.pg_depend ON classid OPERATOR(pg_catalog.=) r.tableoid AND objid OPERATOR(pg_catalog.=) r.oid
    AND refclassid OPERATOR(pg_catalog.=) 'pg_class'::pg_catalog.regclass)
SELECT view AS oid, view::pg_catalog.regclass AS name, pg_catalog.bool_or(relispopulated) AS isPopulated
FROM reads JOIN pg_catalog.pg_class ON oid OPERATOR(pg_catalog.=) view GROUP BY view ORDER BY pg_catalog.count(*), view`

// materializedView is one of the sending side.
type materializedView struct {
	OID, Name   string
	IsPopulated bool
}

// useOwnerSettings takes those that decide a query's result from the view's database and owner. The most specific
// setting comes last.
const useOwnerSettings = `SELECT pg_catalog.set_config(name, pg_catalog.substring(c, '=(.*)'), true)
FROM pg_catalog.pg_class v, pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) c,
  pg_catalog.split_part(c, '=', 1) name
WHERE v.oid OPERATOR(pg_catalog.=) $view::pg_catalog.regclass
  AND setrole OPERATOR(pg_catalog.=) ANY (ARRAY[0, relowner])
  AND setdatabase OPERATOR(pg_catalog.=) ANY (ARRAY[0, ` + thisDatabase + `])
  AND (name OPERATOR(pg_catalog.~*) '^(timezone|.*style|search_path|default_text_search_config|lc_(mon|num|time).*)$'
    OR pg_catalog.strpos(name, '.') OPERATOR(pg_catalog.>) 0 AND name OPERATOR(pg_catalog.<>) ALL
      (SELECT s.name FROM pg_catalog.pg_settings s WHERE context OPERATOR(pg_catalog.<>) 'user'))
ORDER BY setrole, setdatabase;
`

func (v materializedView) formatRefresh() string {
	if !v.IsPopulated {
		return "REFRESH MATERIALIZED VIEW " + quoteRelation(v.Name) + " WITH NO DATA"
	}
	return strings.Replace(useOwnerSettings, "$view", quote.Literal(v.Name), 1) +
		"REFRESH MATERIALIZED VIEW " + quoteRelation(v.Name) + "; ANALYZE " + quoteRelation(v.Name)
}

// listViews returns the materialized views to refresh. The operator may have left some out.
func (l *link) listViews(ctx context.Context) ([]materializedView, error) {
	views, err := queryRows[materializedView](ctx, l.from, selectViews)
	if err != nil {
		return nil, err
	}
	received, err := l.to.queryList(ctx,
		"SELECT oid::pg_catalog.regclass FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) 'm'")
	received = lists.Map(received, normalizeNames)
	return slices.DeleteFunc(views, func(v materializedView) bool {
		return !slices.Contains(received, normalizeNames(v.Name))
	}), err
}

// readViewDigest returns "unpopulated" for a view that cannot be read.
func (s *session) readViewDigest(ctx context.Context, name string) (string, error) {
	is, err := s.queryBool(ctx, "SELECT relispopulated FROM pg_catalog.pg_class WHERE oid OPERATOR(pg_catalog.=) "+
		quote.Literal(name)+"::pg_catalog.regclass")
	if !is {
		return "unpopulated", err
	}
	return s.queryValue(ctx, "SELECT coalesce(pg_catalog.sum("+formatHash([]string{"v.*"})+"), 0) FROM "+
		quoteRelation(name)+" AS v")
}

// refreshViews fills the materialized views, since PostgreSQL cannot copy their rows. After the first copy, only a
// handover needs that.
func (l *link) refreshViews(ctx context.Context) error {
	if l.IsCopied && !l.IsHandover {
		return nil
	}
	views, err := l.listViews(ctx)
	if err != nil {
		return err
	}
	refreshed, err := l.local.readFacts(ctx, factRefreshed)
	if err != nil {
		return err
	}
	changed := facts{}
	for _, v := range views {
		isChanged, err := l.refreshView(ctx, v, refreshed[normalizeNames(v.Name)])
		if err != nil {
			return err
		}
		if isChanged {
			changed[v.Name] = ""
		}
	}
	what := "a refresh gives these materialized views of " + l.database + " other rows than they have on " + l.from.name
	if l.IsHandover {
		l.requireAccepted(riskOfRefresh, what, changed,
			advice.Say("to keep the rows of one, copy them into a table on "+l.from.name))
	} else {
		l.warnNamed(what+", so the switchover will need -e accept", filter(changed.listNames(), func(name string) bool {
			return !l.isAccepted(riskOfRefresh, name)
		}))
	}
	return nil
}

// riskOfRefresh is that of a materialized view whose rows change by a refresh.
const riskOfRefresh risk = "refresh"

// refreshView reports whether rows would be lost. A rollback leaves the source's view as it is, unless a client has
// refreshed it in the new cluster; it then commits only the same rows, or those that the operator has accepted.
func (l *link) refreshView(ctx context.Context, v materializedView, refreshed string) (isChanged bool, err error) {
	sent, now, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.readViewDigest(ctx, v.Name)
	})
	if err != nil || l.name == Reverse && (sent == now || sent == refreshed) {
		return false, err
	}
	if err := l.to.exec(ctx, "BEGIN"); err != nil {
		return false, err
	}
	if sent != now {
		if err := l.runEach(ctx, "materialized view "+v.Name, []string{v.formatRefresh()}); err != nil {
			return false, err
		}
		if err := l.to.exec(ctx, "RESET search_path", pinSettings); err != nil {
			return false, err
		}
		if now, err = l.to.readViewDigest(ctx, v.Name); err != nil {
			return false, err
		}
	}
	if l.name == Forward {
		return sent != now, l.to.exec(ctx, factRefreshed.formatStore(facts{normalizeNames(v.Name): now}), "COMMIT")
	}
	// Without a record, the source may have a snapshot that the new cluster has never had.
	if isChanged = sent != now || refreshed == ""; isChanged && !l.isAccepted(riskOfRefresh, v.Name) {
		return true, l.to.exec(ctx, "ROLLBACK")
	}
	return isChanged, l.to.exec(ctx, "COMMIT")
}

// announceViews puts the materialized views into a plan.
func (l *link) announceViews(ctx context.Context) error {
	views, err := queryRows[materializedView](ctx, l.from, selectViews)
	views = slices.DeleteFunc(views, func(v materializedView) bool {
		return !v.IsPopulated || l.isAccepted(riskOfRefresh, v.Name)
	})
	l.noteNamed("these materialized views are refreshed; any whose rows change by that needs -e accept",
		lists.Map(views, func(v materializedView) string { return normalizeNames(v.Name) }))
	return err
}

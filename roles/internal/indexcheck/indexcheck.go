// Package indexcheck names the B-tree indexes that amcheck rejects after an upgrade. Even a minor release can declare
// existing indexes unsafe: 15.20 and 17.12 do so for those on char(n) columns.
package indexcheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
)

// WarnFunc passes a warning to the operator.
type WarnFunc func(format string, args ...any)

// Step returns the step that checks the indexes of a primary while it serves clients. It changes nothing, and only
// warns.
//
// Gauge: the indexes that are checked. Each takes a second at most.
func Step(server postgres.Server, warn WarnFunc) modules.Module {
	return modules.Always("check the indexes", modules.Change{
		Waits: true, Deadline: gauge.Deadline, Label: modules.VerbWait.Of("for amcheck to check the indexes"),
		Apply: func(ctx context.Context, h modules.Host) error {
			databases, err := batch.ListDatabases(ctx, h, server)
			if err != nil {
				warn("no index was checked: %s: %v", checkLater, err)
			}
			checks, err := checkDatabases(ctx, h, databases)
			for _, c := range checks {
				if err := c.warnOfRejected(ctx, h, warn); err != nil {
					warn("not all indexes of the database %s were checked: %s: %v", c.database.Name, checkLater, err)
				}
			}
			return cmp.Or(err, ctx.Err())
		},
	})
}

const checkLater = "run rolling-upgrade.yml, which checks them again"

const listIndexes = `SELECT pg_catalog.to_json(ARRAY(SELECT c.oid::pg_catalog.int8 FROM pg_catalog.pg_class c
  JOIN pg_catalog.pg_index ON indexrelid OPERATOR(pg_catalog.=) c.oid
  WHERE relam OPERATOR(pg_catalog.=) 403 AND relkind OPERATOR(pg_catalog.=) 'i'
    AND relpersistence OPERATOR(pg_catalog.<>) 't' AND indisvalid AND indisready AND indislive ORDER BY 1));
`

// declareCheck makes amcheck's function available in a transaction that is rolled back, so the database needs no
// extension, and no event trigger sees it.
//
// What a release rejects is in the metapage, which amcheck reads first. So a large index is read only for a second.
const declareCheck = `BEGIN;
SELECT pg_catalog.format('ALTER EVENT TRIGGER %I DISABLE', evtname) FROM pg_catalog.pg_event_trigger \gexec
CREATE FUNCTION pg_catalog.pgrun_check_index(pg_catalog.regclass) RETURNS pg_catalog.void
  LANGUAGE c STRICT AS '$libdir/amcheck', 'bt_index_check';
SET lock_timeout = '500ms';
SET statement_timeout = '1s';
`

// The query calls nothing for an index that was dropped meanwhile.
const checkIndex = `SELECT pg_catalog.pgrun_check_index(oid) FROM pg_catalog.pg_class
WHERE oid OPERATOR(pg_catalog.=) '%d';`

// perTransaction keeps a transaction short, because it holds back vacuum.
const perTransaction = 200

// The SQLSTATEs of a check.
const dataCorrupted, indexCorrupted, queryCanceled = "XX001", "XX002", "57014"

// check is the check of one database.
type check struct {
	database  batch.Database
	indexes   []batch.OID
	rejected  []batch.OID
	reason    string
	unchecked error // why some index was not checked
}

// checkDatabases fails only if ctx ends.
func checkDatabases(ctx context.Context, h modules.Host, databases []batch.Database) ([]check, error) {
	listed, err := perdatabase.Try(ctx, databases, func(ctx context.Context, d batch.Database) ([]batch.OID, error) {
		return batch.Query[[]batch.OID](ctx, h, d, listIndexes, nil)
	})
	if err != nil {
		return nil, err
	}
	var done atomic.Int64
	var total int64
	checks := make([]check, len(listed))
	for i, l := range listed {
		checks[i] = check{database: databases[i], indexes: l.Result, unchecked: l.Err}
		total += int64(len(l.Result))
	}
	activity := pggauge.Activity{
		What: "amcheck", Unit: "indexes", Roles: []string{pgusers.Superuser},
		Count: func(context.Context) (int64, int64) { return done.Load(), total },
	}
	outcomes, err := perdatabase.Try(ctx, checks, func(ctx context.Context, c check) (check, error) {
		err := activity.Watch(ctx, h, func(ctx context.Context) error { return c.checkAll(ctx, h, &done) })
		// A small database is done before the first reading, and there may be thousands.
		gauge.Report(ctx, gauge.Reading{What: activity.What, Unit: activity.Unit, Done: done.Load(), Total: total})
		return c, err
	})
	return lists.Map(outcomes, func(o perdatabase.Outcome[check]) check {
		o.Result.unchecked = cmp.Or(o.Result.unchecked, o.Err)
		return o.Result
	}), err
}

// warnOfRejected returns why some index was not checked.
func (c *check) warnOfRejected(ctx context.Context, r modules.Reader, warn WarnFunc) error {
	if len(c.rejected) == 0 {
		return c.unchecked
	}
	const describe = reindex.Select + "i.indexrelid OPERATOR(pg_catalog.=) ANY (:'oids');"
	indexes, err := batch.Query[[]reindex.Index](ctx, r, c.database, describe,
		map[string]string{"oids": batch.FormatArray(c.rejected)})
	if err != nil {
		return err
	}
	warn("amcheck rejects indexes (%s), so queries may return wrong results, and restore tests fail: %s",
		c.reason, reindex.Advise(indexes))
	return c.unchecked
}

// checkAll adds the checked indexes to done. It returns why some index was not checked.
func (c *check) checkAll(ctx context.Context, h modules.Host, done *atomic.Int64) error {
	var unchecked error
	for oids := range slices.Chunk(c.indexes, perTransaction) {
		checks := batch.Batch{Setup: declareCheck}
		for _, oid := range oids {
			checks.Steps = append(checks.Steps, fmt.Sprintf(checkIndex, oid))
		}
		failures, err := checks.Run(ctx, h, c.database)
		if err != nil {
			return err
		}
		done.Add(int64(len(oids)))
		for _, f := range failures {
			switch f.State {
			case queryCanceled:
			case dataCorrupted, indexCorrupted:
				c.rejected, c.reason = append(c.rejected, oids[f.Step]), f.Message
			default:
				unchecked = fmt.Errorf("the index with the OID %d: %s", oids[f.Step], f.Message)
			}
		}
	}
	return unchecked
}

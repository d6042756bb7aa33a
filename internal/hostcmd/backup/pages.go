package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
)

// listLargeTables prints the first file of each large table that pg_amcheck reads in full.
const listLargeTables = `SELECT pg_catalog.pg_relation_filepath(oid::pg_catalog.regclass) FROM pg_catalog.pg_class
WHERE oid OPERATOR(pg_catalog.>=) '16384' AND relam OPERATOR(pg_catalog.=) '2'
    AND relkind OPERATOR(pg_catalog.=) ANY ('{r,m,t}') AND relpersistence OPERATOR(pg_catalog.=) 'p'
    AND pg_catalog.pg_relation_size(oid::pg_catalog.regclass) OPERATOR(pg_catalog.>) '1048576';
`

var tableFile = regexp.MustCompile(`(?m)^(?:base|pg_tblspc/\d+/PG_\w+)/\d+/\d+$`)

// checkPages verifies the page checksums. The server has verified those of the tables as pg_amcheck read them.
// pg_checksums has one process and cannot skip files, so these are deleted first.
func (t *restoreTest) checkPages(ctx context.Context) error {
	var deleted atomic.Int64
	read := func(ctx context.Context, a *activity) (gauge.Reading, error) {
		reading, err := t.readScan(ctx, a)
		reading.Done += deleted.Load()
		return reading, err
	}
	stop := func(ctx context.Context) error {
		return t.runCommands(ctx, t.pgCtl("stop", "--silent", "--mode=fast", noTimeout))
	}
	remove := func(ctx context.Context) error { return t.removeLargeTables(ctx, &deleted) }
	return t.watched("checksums", read, stop, remove, t.runChecksums)(ctx)
}

func (t *restoreTest) removeLargeTables(ctx context.Context, deleted *atomic.Int64) error {
	for _, table := range t.largeTables {
		first := t.dataDir() + "/" + table
		for file, next := first, 1; ctx.Err() == nil; file, next = fmt.Sprintf("%s.%d", first, next), next+1 {
			stat, err := os.Lstat(file)
			if errors.Is(err, fs.ErrNotExist) {
				break
			}
			if err != nil {
				return err
			}
			if err := os.Remove(file); err != nil {
				return err
			}
			deleted.Add(stat.Size())
		}
	}
	return ctx.Err()
}

func (t *restoreTest) runChecksums(ctx context.Context) error {
	control, err := t.captureOutput(ctx, "env", "LC_ALL=C", t.Trial.Bin+"/pg_controldata", t.dataDir())
	if err != nil {
		return err
	}
	if !controldata.Parse(control).Checksums {
		return nil
	}
	return t.runCommands(ctx, []string{t.Trial.Bin + "/pg_checksums", "--check", "--pgdata=" + t.dataDir()})
}

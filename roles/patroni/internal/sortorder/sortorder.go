// Package sortorder keeps a host from joining a cluster whose text it would sort differently.
//
// A new host has no server to query, and the leader may not be in its run. So the leader records in etcd which
// libraries its databases depend on.
package sortorder

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

// maxRecordAge is how long a record is reused. Renewing it needs a connection to every database.
const maxRecordAge = time.Hour

// record lists the libraries that the databases depend on.
type record struct {
	pgcollation.Libraries
	Taken time.Time `json:"taken"`

	Format release.Format `json:"format"`
}

func recordKey(v *runner.View) []byte { return []byte("/pgrun/" + v.Cluster + "/collation") }

// readRecord returns a zero record if there is none.
func readRecord(ctx context.Context, o *runner.Observer) (r record, err error) {
	kv, exists, err := api.Of(o.View, o.Get).Glance(ctx, recordKey(o.View))
	if !exists {
		return r, err
	}
	err = json.Unmarshal(kv.Value, &r)
	return r, err
}

func readLibraries(ctx context.Context, o *runner.Observer) (pgcollation.Libraries, error) {
	return collation.ReadLibraries(ctx, o, fmt.Sprint("postgresql-", member.Major(o.View)))
}

// Record renews the record on the leader, if it is old or a host is about to join. It never fails a run, which may be
// the one that repairs the cluster.
func Record(ctx context.Context, t *runner.Target) error {
	// Bounded: it sorts a fixed list of strings.
	if t.Check || !isRecordDue(ctx, t.Observer) {
		return nil
	}
	return t.Ensure(ctx, modules.Always("record how text sorts", modules.Change{Summary: "for new members", Waits: true,
		Label: modules.VerbWait.Of("for etcd to record the collation versions").Internal(),
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := writeRecord(ctx, h, t); err != nil {
				t.Warn("cannot record how text sorts, so a new member that sorts differently may not be refused: %v", err)
			}
			return nil
		}}))
}

func isRecordDue(ctx context.Context, o *runner.Observer) bool {
	if _, err := o.Lstat(ctx, member.Server(o.View).Data+"/postmaster.pid"); err != nil {
		return false
	}
	c, _ := rest.Of(o.Host).Cluster(ctx, o) // without a response there is no leader
	if c.Leader() != o.Host.Name {
		return false
	}
	r, err := readRecord(ctx, o)
	if err != nil {
		return false
	}
	return time.Since(r.Taken) > maxRecordAge || slices.ContainsFunc(member.Names(o.View), func(name string) bool {
		_, joined := c.Member(name)
		return !joined
	})
}

// database is a row of pg_database. Provider and Version are empty before PostgreSQL 15.
type database struct {
	Name     string `json:"datname"`
	Provider string `json:"datlocprovider"`
	Version  string `json:"datcollversion"`
}

const readDatabases = `SELECT pg_catalog.json_agg(d) FROM pg_catalog.pg_database d
  WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2';
`

// readProviders selects the providers of the databases' collations, and of those that objects of this database use.
// C and C.UTF-8 sort by code point with every supported glibc. Before PostgreSQL 15 there is no datlocprovider.
const readProviders = `SELECT pg_catalog.to_json(ARRAY(SELECT DISTINCT provider FROM (
  SELECT coalesce(pg_catalog.to_json(d) OPERATOR(pg_catalog.->>) 'datlocprovider', 'c') AS provider,
    datcollate::pg_catalog.text AS locale FROM pg_catalog.pg_database d
  UNION ALL SELECT collprovider::pg_catalog.text, collcollate::pg_catalog.text FROM pg_catalog.pg_collation c
  WHERE c.oid OPERATOR(pg_catalog.=) ANY (
    SELECT refobjid FROM pg_catalog.pg_depend
    WHERE refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_collation'::pg_catalog.regclass
    UNION SELECT pg_catalog.unnest(indcollation::pg_catalog.oid[]) FROM pg_catalog.pg_index)
) used WHERE provider OPERATOR(pg_catalog.<>) 'c' OR locale OPERATOR(pg_catalog.!~*) '^(C|POSIX)([.]|$)'));
`

func writeRecord(ctx context.Context, h modules.Host, t *runner.Target) error {
	o := t.Observer
	installed, err := readLibraries(ctx, o)
	if err != nil {
		return err
	}
	var databases []database
	server := member.Server(o.View)
	if err := server.Query(ctx, h, "postgres", readDatabases, nil, &databases); err != nil {
		return err
	}
	for _, d := range databases {
		if d.Provider == "c" && d.Version != "" && d.Version != installed.Glibc {
			t.Warn("the database %q was indexed with glibc %.10q, but %s has %s. The %s. See docs/system-upgrade.md", d.Name,
				d.Version, t.Host.Name, installed.Glibc, collation.Harm)
		}
	}
	used, err := perdatabase.Map(ctx, databases, func(ctx context.Context, d database) (providers []string, err error) {
		err = server.Query(ctx, h, d.Name, readProviders, nil, &providers)
		return providers, err
	})
	if err != nil {
		return err
	}
	r, providers := record{Taken: time.Now()}, slices.Concat(used...)
	if slices.Contains(providers, "c") {
		r.Glibc = installed.Glibc
	}
	if slices.Contains(providers, "i") {
		r.ICU = installed.ICU
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = api.Of(o.View, h.Send).Put(ctx, recordKey(o.View), text, 0)
	return err
}

// RefuseNewMember refuses a host without data whose libraries differ from those that the cluster depends on.
func RefuseNewMember(ctx context.Context, t *runner.Target) error {
	hasData, err := storage.HoldsData(ctx, t, member.Server(t.View).Data)
	if err != nil {
		return err
	}
	if hasData {
		return nil
	}
	var r record
	_, err = t.Known(ctx, "how the cluster sorts text", func(ctx context.Context) (err error) {
		r, err = readRecord(ctx, t.Observer)
		return err
	})
	if r.Libraries == (pgcollation.Libraries{}) {
		return err
	}
	own, err := readLibraries(ctx, t.Observer)
	if err != nil {
		return err
	}
	differences := own.Compare(r.Libraries)
	if len(differences) == 0 {
		return nil
	}
	if _, runs := rest.UsedLocales(ctx, t, t.Group("postgres")); !runs { // the record is that of a lost cluster
		return nil
	}
	return runner.Refusing("%s sorts text differently from cluster %s", t.Host.Name, t.Cluster).
		Because("it has %s. The %s", strings.Join(differences, " and "), collation.Harm).
		Next("install the host with the same release of the system as the other members").
		Next(collation.Advice)
}

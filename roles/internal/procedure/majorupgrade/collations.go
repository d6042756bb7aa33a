package majorupgrade

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
)

// The two versions may be built with different releases of ICU, and pg_upgrade records the new one for the predefined
// collations without rebuilding any index. REINDEX must wait until the new version is committed, since it truncates
// files that the old data shares.

const readICU = `SELECT pg_catalog.to_json(coalesce((SELECT pg_catalog.pg_collation_actual_version(oid)
  FROM pg_catalog.pg_collation WHERE collname OPERATOR(pg_catalog.=) 'und-x-icu' LIMIT 1), ''));
`

// compareICU finds the indexes that the new version must rebuild. The new scratch server must be running.
func (j *job) compareICU(ctx context.Context, r modules.Reader, s *source) (err error) {
	var before, after string
	if err := errors.Join(j.old.Server().Query(ctx, r, "template1", readICU, nil, &before),
		j.scratchNew().Server().Query(ctx, r, "template1", readICU, nil, &after)); err != nil {
		return err
	}
	s.changed = pgcollation.Providers{ICU: before != after}
	s.affected, err = collation.SurveyServer(ctx, r, j.old.Server(), s.changed)
	s.changed = s.changed.With(s.affected.Sum().Providers)
	return err
}

func (j *job) announceRebuild(s *source, found *problems) {
	if len(s.affected) == 0 {
		return
	}
	*found = append(*found, s.affected.ListObstacles()...)
	j.Warn("PostgreSQL %d has another release of %s than the indexes were built with, so the upgrade rebuilds %s "+
		"before it lets clients into these databases", j.plan.To, s.changed, s.affected)
	s.affected.WarnOfPartitions(j.advise)
}

// markStale runs on the new data while it is offline, so that the replicas get the same catalogs.
func (j *job) markStale(ctx context.Context, h modules.Host) error {
	server, changed := j.new.Server(), j.upgrade.Run.rehearsed.changed
	if !changed.Any() {
		return nil
	}
	affected, err := collation.SurveyServer(ctx, h, server, changed)
	if err != nil {
		return err
	}
	j.plan.Reindex = affected.ListNames()
	for _, name := range j.plan.Reindex {
		mark := pgcollation.Scope{Major: j.plan.To, Changed: changed}.MarkStale()
		if _, err := h.Exec(ctx, server.Script(ctx, h, name, mark, nil).Command()); err != nil {
			return err
		}
	}
	return nil
}

// blockStale changes Patroni's configuration, from which Patroni writes pg_hba.conf when it starts the server.
func (j *job) blockStale(ctx context.Context) error {
	if len(j.plan.Reindex) == 0 {
		return nil
	}
	own, err := conf.Read(ctx, j)
	if err != nil || slices.Contains(own.PostgreSQL.HBA, pgcollation.ListBlockingRules(j.plan.Reindex)[0]) {
		return err
	}
	return j.writeRules(ctx, "block the databases that need REINDEX",
		append(pgcollation.ListBlockingRules(j.plan.Reindex), own.PostgreSQL.HBA...))
}

func (j *job) writeRules(ctx context.Context, imperative string, rules []string) error {
	return j.Ensure(ctx, procedure.Do(imperative, func(ctx context.Context, h modules.Host) error {
		text, err := h.ReadFile(ctx, conf.Path, 0)
		if err != nil {
			return err
		}
		if text, err = conf.Set(text, map[string]any{"pg_hba": rules}, "postgresql"); err != nil {
			return err
		}
		return h.WriteFile(ctx, modules.Content{Path: conf.Path, Data: text, Attributes: conf.File(text).Attributes})
	}))
}

// rebuildStale ends with clients let in. The watch may do the same work; then one of the two waits for the other.
func (j *job) rebuildStale(ctx context.Context) error {
	if len(j.plan.Reindex) == 0 {
		return nil
	}
	explain := func(err error) error {
		return modules.Hint(err, "that database stays blocked; to repair the rows or drop the index, run `sudo -u postgres "+
			"psql` on %s; then run major-upgrade.yml again", j.Host.Name)
	}
	for _, name := range j.plan.Reindex {
		database := batch.Database{Server: j.new.Server(), Name: name}
		if err := j.Ensure(ctx, collation.RebuildStep(database, explain)); err != nil {
			return err
		}
	}
	own, err := conf.Read(ctx, j)
	if err != nil {
		return err
	}
	rules := slices.DeleteFunc(own.PostgreSQL.HBA, func(rule string) bool { return pgcollation.IsMarked(rule + "\n") })
	if err := j.writeRules(ctx, "unblock the databases", rules); err != nil {
		return err
	}
	return j.Ensure(ctx, conf.Service(), j.kitFor(j.new).UntilMember("clients are let in",
		func(ctx context.Context, r modules.Reader) (string, error) {
			text, err := modules.ReadText(ctx, r, j.new.Data+"/pg_hba.conf")
			if pgcollation.IsMarked(text) {
				return "Patroni has not written pg_hba.conf yet", nil
			}
			return "", err
		}))
}

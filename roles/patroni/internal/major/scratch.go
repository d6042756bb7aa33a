package major

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
)

// complaints returns the first lines of a program's output that have a mark, from there on.
func complaints(output, mark string) string {
	var list []string
	for line := range strings.Lines(output) {
		if _, said, is := strings.Cut(line, mark); is && !strings.Contains(said, "skipping missing") {
			list = append(list, strings.TrimSpace(said))
		}
	}
	list = slices.Compact(list)
	return strings.Join(list[:min(len(list), 5)], "; ")
}

// leastOutage is what stopping and starting the members takes, with pg_upgrade of an empty cluster.
const leastOutage = 12 * time.Second

// tryScratch makes data of the new version for the moment. The time that it takes predicts that of pg_upgrade, which
// grows with the number of relations, and not with their size.
func (j *job) tryScratch(ctx context.Context, h modules.Host, s *source, found *problems) (err error) {
	scratch := j.new
	scratch.Data, scratch.WAL = j.work()+"/scratch", ""
	remove := func() error { return errors.Join(member.ShutDown(ctx, h, scratch), j.tidy(ctx, h)) }
	if err := errors.Join(remove(), h.MakeDir(ctx, j.work(), private())); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	if err := s.initdb(ctx, h, scratch); err != nil {
		found.add("initdb fails with the locale and the checksums of the cluster: %v", err)
		return nil
	}
	began := time.Now()
	found.note(j.pgUpgrade(ctx, h, scratch.Data, "--check", "--old-port="+strconv.Itoa(j.old.Port)))
	if err := j.restoreSchema(ctx, h, scratch); err != nil {
		found.note(err)
		return nil
	}
	j.upgrade.Run.predicted = (leastOutage + time.Since(began)*3/2).Round(time.Second)
	return j.compareCollations(ctx, h, scratch)
}

// compareCollations warns if the new version's package is built with another ICU than the old one's.
func (j *job) compareCollations(ctx context.Context, r modules.Reader, scratch postgres.Installation) error {
	const read = `SELECT pg_catalog.json_object_agg(datname, pg_catalog.pg_database_collation_actual_version(oid))
  FROM pg_catalog.pg_database WHERE datallowconn;
`
	var before, after map[string]string
	err := errors.Join(j.old.Server().Query(ctx, r, "postgres", read, nil, &before),
		scratch.Server().Query(ctx, r, "postgres", read, nil, &after))
	for _, name := range member.SortedNames(after) {
		if before[name] != after[name] {
			j.Warn("PostgreSQL %d sorts the database %s by another version of its collation (%s, not %s), so indexes on "+
				"text may miss rows: after the upgrade, run REINDEX DATABASE and ALTER DATABASE with REFRESH COLLATION VERSION",
				j.plan.To, name, after[name], before[name])
		}
	}
	return err
}

// restoreSchema does what pg_upgrade --check leaves out, in pg_upgrade's own mode: there an extension keeps its
// version, and its script does not run.
func (j *job) restoreSchema(ctx context.Context, h modules.Host, scratch postgres.Installation) error {
	dump, log := j.work()+"/schema.sql", j.work()+"/scratch.log"
	err := run(ctx, h, j.new.Bin+"/pg_dumpall", "--schema-only", "--binary-upgrade", "--no-tablespaces",
		"--no-subscriptions", "--no-role-passwords", "--lock-wait-timeout=30000", "--host="+j.old.Socket,
		"--port="+strconv.Itoa(j.old.Port), "--file="+dump)
	if err != nil {
		return fmt.Errorf("the schema cannot be dumped: %w", err)
	}
	err = run(ctx, h, j.new.Bin+"/pg_ctl", "start", "--silent", "--pgdata="+scratch.Data, "--log="+log,
		"--options=-b -p "+sparePort+" -c listen_addresses= -c fsync=off -c autovacuum=off -k "+j.new.Socket)
	if err != nil {
		text, _ := h.ReadFile(ctx, log, 0)
		return fmt.Errorf("PostgreSQL %d does not start: %s", j.plan.To, complaints(string(text), "FATAL:"))
	}
	result, err := h.Exec(ctx, command(j.new.Bin+"/psql", "--no-psqlrc", "--quiet", "--output=/dev/null",
		"--host="+j.new.Socket, "--port="+sparePort, "--dbname=postgres", "--file="+dump))
	if err != nil {
		return fmt.Errorf("the schema cannot be restored: %w", err)
	}
	if said := complaints(string(result.Stderr), "ERROR:"); said != "" {
		return fmt.Errorf("change or drop what PostgreSQL %d does not take of the schema: %s", j.plan.To, said)
	}
	return nil
}

package majorupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/procedure/majorupgrade/searchpath"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// usualOutage is the time needed to stop the members, run pg_upgrade on an empty cluster, and start them.
const usualOutage = 12 * time.Second

// predictRestart estimates the part of the outage that the rehearsal cannot measure: restarting Patroni and PostgreSQL,
// and the load balancers' health checks. That part depends mostly on CPU speed, so the duration of initdb serves as a
// benchmark.
func predictRestart(initdb time.Duration) time.Duration { return 2*time.Second + 2*initdb }

// scratchOld and scratchNew return the rehearsal's temporary clusters, which hold the schema but no rows.
func (j *job) scratchOld() postgres.Installation { return placeAt(j.old, j.workDir()+"/copy") }

func (j *job) scratchNew() postgres.Installation { return placeAt(j.new, j.workDir()+"/scratch") }

func placeAt(i postgres.Installation, data string) postgres.Installation {
	i.Data, i.WAL = data, ""
	return i
}

// tryScratch finds problems with the schema. If there are none, it predicts the outage.
func (j *job) tryScratch(ctx context.Context, h modules.Host, s *source, found *problems) (err error) {
	if err := j.makeWorkDir(ctx, h); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.removeTempFiles(ctx, h)) }()
	if err := s.runInitdb(ctx, h, j.scratchNew()); err != nil {
		found.add("initdb failed with the cluster's locale and checksum settings: %v", err)
		return nil
	}
	// Run pg_upgrade --check only if it can log in (only postgres needs no password) and no blocker is known, since it
	// would just report that blocker again.
	if s.Bootstrap.Name == pgusers.Superuser && len(j.findBlockers(s)) == 0 {
		found.addError(j.runPgUpgrade(ctx, h, j.old, j.scratchNew(), s, "--check", "--old-port="+strconv.Itoa(j.old.Port)))
	}
	if len(*found) == 0 {
		failure := j.upgradeCopy(ctx, h, s)
		if failure == nil {
			j.announceRebuild(s, found)
			return j.tryMaintenance(ctx, h)
		}
		if isStandstill(failure) { // it says nothing about the schema
			return failure
		}
		found.addError(failure)
		if err := j.makeWorkDir(ctx, h); err != nil {
			return err
		}
		if err := s.runInitdb(ctx, h, j.scratchNew()); err != nil {
			return err
		}
	}
	// Unlike pg_upgrade, psql continues after an error, so it finds all of them.
	found.addError(j.copySchema(ctx, h, s, j.scratchNew()))
	if !s.Bootstrap.Usable {
		return nil
	}
	found.addError(j.withOffline(ctx, h, j.scratchNew(), func() error {
		return s.undumped.restoreTo(ctx, h, j.scratchNew().Server())
	}))
	return j.tryMaintenance(ctx, h)
}

// tryMaintenance warns of what ANALYZE, REINDEX and REFRESH will fail at. It is the last use of the scratch copy.
func (j *job) tryMaintenance(ctx context.Context, h modules.Host) error {
	if j.plan.To < searchpath.Since {
		return nil
	}
	return j.withServer(ctx, h, j.scratchNew(), func() error {
		databases, err := batch.ListDatabases(ctx, h, j.scratchNew().Server())
		if err != nil {
			j.Warn("the rehearsal could not try ANALYZE, REINDEX and REFRESH: %v", err)
		}
		rehearse := func(ctx context.Context, d batch.Database) (defects []searchpath.Defect, err error) {
			err = pggauge.WatchSessions(ctx, h, "test of the database "+d.Name, func(ctx context.Context) (err error) {
				defects, err = searchpath.Rehearse(ctx, h, d, j.serverSearchPath())
				return err
			})
			return defects, err
		}
		trials, err := perdatabase.Try(ctx, databases, rehearse)
		for i, t := range trials {
			if t.Err != nil {
				j.Warn("the rehearsal could not try ANALYZE, REINDEX and REFRESH in the database %s: %v", databases[i].Name, t.Err)
			}
			j.warnOfDefects(databases[i].Name, t.Result)
		}
		return err
	}, "-c fsync=off -c autovacuum=off")
}

func (j *job) warnOfDefects(database string, defects []searchpath.Defect) {
	for _, defect := range defects {
		next := "write the schema before every name in its definition"
		if defect.Cure != "" {
			next = "before or after the upgrade, run `" + defect.Cure + "` in the database " + database
		}
		j.advise("PostgreSQL %d searches only pg_catalog during ANALYZE, REINDEX and REFRESH, which breaks %s in %s "+
			"(%s): %s", j.plan.To, census.List(defect.Objects), database, defect.Reason, next)
	}
}

func (j *job) serverSearchPath() string {
	wanted, _ := runner.Section[*postgres.Role](j.View).Settings()
	return cmp.Or(wanted["search_path"], `"$user", public`)
}

// upgradeCopy upgrades a copy of the schema. That takes as long as the real upgrade, which reads no rows either.
func (j *job) upgradeCopy(ctx context.Context, h modules.Host, s *source) error {
	from, to := j.scratchOld(), j.scratchNew()
	began := time.Now()
	if err := s.runInitdb(ctx, h, from); err != nil {
		return err
	}
	restart := predictRestart(time.Since(began))
	if err := j.copySchema(ctx, h, s, from); err != nil {
		return err
	}
	// The real old data is already on disk when pg_upgrade runs, so flushing this copy must not be timed.
	if err := runAsPostgres(ctx, h, "sync", "--file-system", from.Data); err != nil {
		return err
	}
	began = time.Now()
	if err := j.runPgUpgrade(ctx, h, from, to, s); err != nil {
		return err
	}
	upgraded := time.Now()
	if err := syncData(ctx, h, to); err != nil {
		return err
	}
	flushed := time.Now()
	if err := j.withOffline(ctx, h, to, func() error { return j.completeCopy(ctx, h, s) }); err != nil {
		return err
	}
	censusTime := time.Since(flushed)
	bundleTime, relayTime, err := j.predictLinking(ctx, h)
	// The real upgrade also takes a census of the old data, and flushes the new data in the background.
	outage := restart + censusTime + upgraded.Sub(began) + max(flushed.Sub(upgraded), censusTime+bundleTime+relayTime)
	if j.upgrade.Strict > 0 { // commits wait until a replica has unpacked the bundle
		outage += bundleTime
	}
	j.upgrade.Run.predicted = (outage + s.affected.Sum().RebuildTime()).Round(time.Second)
	return err
}

// predictLinking measures how long it takes to pack the new catalogs, and to relay them to the replicas.
func (j *job) predictLinking(ctx context.Context, h modules.Host) (packing, relaying time.Duration, err error) {
	if j.countFollowers() == 0 {
		return 0, 0, nil
	}
	began := time.Now()
	parts, err := j.writeBundle(ctx, h, j.scratchOld(), j.scratchNew())
	if err != nil {
		return 0, 0, err
	}
	packing = time.Since(began)
	if parts*j.countFollowers() > maxParts {
		j.Warn("the replicas will be reinitialized, because the catalogs are too large to relay through the controller")
		return packing, 0, nil
	}
	relaying, err = j.predictRelay(ctx, parts)
	return packing, relaying, err
}

// predictRelay times the bundle's way to the controller and back, which is slow through a proxy such as AWS SSM.
func (j *job) predictRelay(ctx context.Context, parts int) (time.Duration, error) {
	// All parts but the last have the same size.
	j.Offer([]string{upgrade.Part(j.workDir(), 0), upgrade.Part(j.workDir(), parts-1)})
	defer j.Offer(nil)
	var bothWays time.Duration
	for sample, count := range []int{parts - 1, 1} {
		if count == 0 {
			continue
		}
		began := time.Now()
		if _, err := j.Fetch(ctx, j.Host.Name, sample); err != nil {
			return 0, fmt.Errorf("the new catalogs cannot be relayed through the controller: %w", err)
		}
		bothWays += time.Since(began) * time.Duration(count)
	}
	// The leader sends once for each replica, and the replicas receive at the same time.
	return bothWays / 2 * time.Duration(j.countFollowers()+1), nil
}

// completeCopy does to the upgraded copy what completeNew does to the data.
func (j *job) completeCopy(ctx context.Context, h modules.Host, s *source) error {
	if err := s.undumped.restoreTo(ctx, h, j.scratchNew().Server()); err != nil {
		return err
	}
	if err := j.compareCopy(ctx, h, s.census); err != nil {
		return err
	}
	return j.compareICU(ctx, h, s)
}

// compareCopy checks that the rehearsal's upgraded copy of the schema matches the live server.
func (j *job) compareCopy(ctx context.Context, r modules.Reader, live *census.Census) error {
	// Objects that clients create or drop meanwhile are ignored. So are passwords, rows, settings and replication
	// origins, which the copy lacks.
	upgraded, err := census.Take(ctx, r, j.scratchNew().Server())
	if err != nil {
		return err
	}
	expected := census.Plan{
		{Kind: census.KindRole, Property: census.Password}, {Kind: census.KindUnlogged}, {Kind: census.KindSetting},
		{Kind: census.KindOrigin},
	}
	var changed []string
	for _, d := range expected.Unannounced(live, upgraded) {
		if d.Property != census.Existence || d.IsLostRow() {
			changed = append(changed, d.String())
		}
	}
	if len(changed) > 0 {
		return fmt.Errorf("pg_upgrade would not preserve everything: %s. Set these again, or rehearse again if a client has "+
			"just changed them", census.List(changed))
	}
	return nil
}

// copySchema restores the schema into an empty scratch cluster in binary upgrade mode, in which an extension keeps its
// version and its script does not run.
func (j *job) copySchema(ctx context.Context, h modules.Host, s *source, scratch postgres.Installation) error {
	if !s.Bootstrap.Usable {
		return nil // restoring the dump would lock this role out; findBlockers has already reported it
	}
	dump := j.workDir() + "/schema.sql"
	// The dump creates every role except the one that pg_dumpall runs as. --clean is needed for the dump to include the
	// properties of the databases postgres and template1.
	c := clientCommand(j.old.Major, scratch.Bin+"/pg_dumpall", "--schema-only", "--binary-upgrade",
		"--clean", "--if-exists", "--no-tablespaces", "--no-subscriptions", "--no-role-passwords",
		"--lock-wait-timeout=30000", "--role="+s.Bootstrap.Name, "--host="+j.old.Socket,
		"--port="+strconv.Itoa(j.old.Port), "--file="+dump)
	if _, err := s.newActivity("dump of the schema").Exec(ctx, h, c); err != nil {
		return fmt.Errorf("the schema cannot be dumped: %w", err)
	}
	return j.withOffline(ctx, h, scratch, func() error {
		c := clientCommand(scratch.Major, scratch.Bin+"/psql", "--no-psqlrc", "--quiet",
			"--set=VERBOSITY=verbose", "--output=/dev/null", "--host="+scratch.Socket, "--port="+sparePort,
			"--username="+s.Bootstrap.Name, "--dbname=postgres", "--file="+dump)
		result, err := s.newActivity("restore of the schema").Exec(ctx, h, c)
		if err != nil {
			return fmt.Errorf("the schema cannot be restored: %w", err)
		}
		return explainRestore(ctx, h, dump, string(result.Stderr), scratch.Major)
	}, "-c fsync=off")
}

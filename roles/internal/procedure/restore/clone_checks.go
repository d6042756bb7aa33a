package restore

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/runner"
)

// checkCluster refuses a cluster whose data must not be replaced.
func (c *cloneJob) checkCluster(ctx context.Context) error {
	if len(c.Failed) > 0 {
		return runner.Refusing("%s cannot be reached", strings.Join(c.Failed, ", ")).Next("bring it back, and run this again")
	}
	if c.state != nil {
		return c.checkResumable(ctx)
	}
	own, err := conf.Read(ctx, c)
	if err != nil {
		return err
	}
	if own.Scope != c.Cluster || own.PostgreSQL.DataDir != c.server.Data {
		return runner.Refusing("%s does not run the cluster that the inventory describes", c.Host.Name).
			Because("%s runs the cluster %s in %s", c.Host.Name, own.Scope, own.PostgreSQL.DataDir).Next("correct the inventory")
	}
	switch restorekit.FindLeader(ctx, c, c.View) {
	case "":
		return runner.Refusing("%s has no leader", c.Cluster).Because("pgrun cannot check that it is empty or a clone").
			Next("start the cluster").Next("to see why it has no leader, run `pgrun status`")
	case c.Host.Name:
		return runInOrder(ctx, c.refuseOverwrite, c.refuseForeignBackups)
	}
	return nil
}

func runInOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func applyInOrder(ctx context.Context, h modules.Host, steps ...func(context.Context, modules.Host) error) error {
	for _, step := range steps {
		if err := step(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

func (c *cloneJob) checkResumable(ctx context.Context) error {
	leader := restorekit.FindLeader(ctx, c, c.View)
	if c.plan.Orphaned(c.View) && (!c.state.Replaced || leader == "") {
		return runner.Refusing("%s has the copy, but is no longer in the inventory", c.state.Host).
			Next("add the host to the inventory again, and run this again").Next("or destroy %s and build it again", c.Cluster)
	}
	c.Warn("this run finishes the clone that was copied at %s, and reads no newer data",
		c.state.Began.UTC().Format(time.RFC3339))
	if !c.state.Replaced && leader == c.Host.Name { // the old data has been in service since the first run
		return c.refuseOverwrite(ctx)
	}
	return nil
}

// cloneRole marks a clone. It is in the data, so it lasts through restores and upgrades, and ends with the data. Its
// comment names the cluster, so a dump of the clone does not mark another cluster.
const cloneRole = "pgrun_clone"

func (c *cloneJob) markPrefix() string { return c.Cluster + " is a clone of " }

const readCloneMark = `SELECT pg_catalog.to_json(coalesce((SELECT pg_catalog.shobj_description(oid, 'pg_authid')
  FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) '` + cloneRole + `'), ''));
`

// refuseOverwrite lets only an empty cluster pass, or a clone with the operator's consent.
func (c *cloneJob) refuseOverwrite(ctx context.Context) error {
	if err := refusePaused(ctx, c.Observer); err != nil {
		return err
	}
	var mark string
	if err := c.server.Query(ctx, c, "postgres", readCloneMark, nil, &mark); err != nil {
		return err
	}
	switch {
	case !strings.HasPrefix(mark, c.markPrefix()):
		return c.refuseContent(ctx)
	case c.Check || c.request.Consent == c.Cluster:
		c.Plan(0, "%s: a refresh deletes its current data, and needs your consent", mark)
		return nil
	}
	return runner.Refusing("%s, and a refresh needs your consent", mark).
		Because("all that was written to %s since then would be deleted", c.Cluster).
		Next("run this again %s", advice.Consent(c.Cluster))
}

// listedDatabase is a row of readDatabases.
type listedDatabase struct {
	Name string
	Open bool
}

// readDatabases leaves out template0 and invalid databases, which nobody can use.
const readDatabases = `SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', datname, 'open', datallowconn))
FROM pg_catalog.pg_database
WHERE datname OPERATOR(pg_catalog.<>) 'template0' AND datconnlimit OPERATOR(pg_catalog.<>) '-2';
`

// readUserObject names one object that neither initdb, nor an extension, nor pgrun has created.
const readUserObject = `SELECT pg_catalog.to_json(coalesce((
SELECT pg_catalog.pg_describe_object(o.class, o.oid, 0) FROM (
  SELECT tableoid AS class, oid, relnamespace AS schema FROM pg_catalog.pg_class
    WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p,m,v,f,S}') AND relpersistence OPERATOR(pg_catalog.<>) 't'
  UNION ALL SELECT tableoid, oid, pronamespace FROM pg_catalog.pg_proc) o
JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) o.schema
WHERE o.oid OPERATOR(pg_catalog.>=) 16384
  AND n.nspname OPERATOR(pg_catalog.<>) ALL ('{pgbouncer,pgrun_monitor,pgrun_drill}')
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) o.class
    AND objid OPERATOR(pg_catalog.=) o.oid AND objsubid OPERATOR(pg_catalog.=) 0
    AND deptype OPERATOR(pg_catalog.=) ANY ('{e,i}'))
LIMIT 1), (SELECT 'large objects' FROM pg_catalog.pg_largeobject_metadata LIMIT 1), ''));
`

func (c *cloneJob) refuseContent(ctx context.Context) error {
	var databases []listedDatabase
	if err := c.server.Query(ctx, c, "postgres", readDatabases, nil, &databases); err != nil {
		return err
	}
	for _, d := range databases {
		object := "unknown content, since it accepts no connections"
		if d.Open {
			if err := c.server.Query(ctx, c, d.Name, readUserObject, nil, &object); err != nil {
				return err
			}
		}
		if object != "" {
			return runner.Refusing("%s is neither empty nor a clone, so its data is not replaced", c.Cluster).
				Because("its database %q has %s", d.Name, object).
				Next("check that -e from names the source, and that -l selects the hosts of the clone").
				Next("or, if nobody needs the data of %s, drop it yourself and run this again", c.Cluster)
		}
	}
	if c.Check {
		c.Plan(0, "%s is empty, so no data is deleted: its members stop, and start on a copy of %s", c.Cluster, c.source)
	}
	return nil
}

// refuseForeignBackups refuses a cluster that is empty only because its data has not been restored yet. The clone's
// backups would make the only copy of that data expire.
func (c *cloneJob) refuseForeignBackups(ctx context.Context) error {
	if c.Host.Archive() == nil {
		return nil
	}
	has, err := repo.Read(ctx, c, repo.Of(c.View))
	if err != nil {
		return err
	}
	if err := has.Failure(); err != nil {
		return err
	}
	system, err := c.systemIn(ctx, c, c.server.Data)
	if err != nil {
		return err
	}
	for _, state := range has.Repositories {
		if has.Current(state.Number) != system {
			return runner.Refusing("a repository of %s does not archive the cluster's current data", c.Cluster).
				Because("it is new, or has backups that still have to be restored").
				Next("run site.yml for %s, and follow its advice", c.Cluster)
		}
	}
	return nil
}

// checkSource refuses a backup that this member could not take, and ends a run in check mode.
func (c *cloneJob) checkSource(ctx context.Context) error {
	if c.state != nil {
		if c.Check && !c.state.Replaced && restorekit.FindLeader(ctx, c, c.View) != "" { // the old data is still in service
			c.planOutage(ctx)
		}
		return procedure.WouldChange(ctx, c.Target, "the rest of the clone")
	}
	version, err := apt.InstalledVersion(ctx, c, "pgbackrest")
	if err != nil {
		return err
	}
	if version == "" { // the cluster has no backups of its own
		if err := c.Ensure(ctx, apt.Packages{Names: []string{"pgbackrest"}, Services: []string{"pgbackrest"}}); err != nil {
			return err
		}
		if c.Check {
			c.Skip(ctx, "the backups of "+c.source, "unknown until pgBackRest is installed")
			c.planOutage(ctx)
			return procedure.WouldChange(ctx, c.Target, "clone of "+c.source)
		}
	}
	if err := runInOrder(ctx, c.chooseSourceBackup, c.refuseMount, c.checkExternalDirs, c.refuseSmallDisks); err != nil {
		return err
	}
	if procedure.IsJournalWriter(c.Target) {
		c.warnOfDamage()
		c.warnOfGap(ctx)
		c.Plan(0, "%s gets the data of %s (%s), from the backup %s (%s); subscriptions and pg_cron's jobs are turned off",
			c.Cluster, c.source, c.target.text, c.from.Label, repo.Size(c.from.Info.Size))
		c.Plan(0, "the backup and the WAL pass through the controller, so pgrun must keep running; after an "+
			"interruption, the same command continues the copy or the replay")
	}
	c.planOutage(ctx)
	return procedure.WouldChange(ctx, c.Target, "clone of "+c.source)
}

func (c *cloneJob) planOutage(ctx context.Context) {
	if procedure.IsJournalWriter(c.Target) {
		outage, parts := c.estimateOutage(ctx)
		c.Plan(outage, "all members of %s stop, the copy replaces their data, and the old data is deleted%s",
			c.Cluster, parts)
	}
}

func (c *cloneJob) chooseSourceBackup(ctx context.Context) error {
	client := c.repoClient()
	has, err := repo.Read(ctx, c, client)
	if err != nil {
		return err
	}
	if err := has.Failure(); err != nil {
		c.Warn("one repository of %s is left out, so the newest WAL may be missing: %v", c.source, err)
	}
	if c.from, err = c.target.bestBackup(ctx, c, client, has); err != nil {
		return err
	}
	if major := has.Major(c.from); major != c.server.Major {
		return runner.Refusing("the backup of %s is from another major version", c.source).
			Because("%s is from PostgreSQL %d, but %s has %d", c.from.Label, major, c.Cluster, c.server.Major).
			Next("choose a target after a backup of the same major version")
	}
	c.stanza, c.archives = has, has.Having(c.from)
	if err := c.refuseLostHistory(ctx); err != nil {
		return err
	}
	if leader := restorekit.FindLeader(ctx, c, c.View); leader != "" && leader != c.Host.Name {
		return nil // the leader makes the copy, so it lists the WAL
	}
	return c.target.refuseGap(ctx, c, client, has, c.from)
}

// refuseSmallDisks refuses if the copy does not fit next to the current data. pgBackRest does not report the size of
// each tablespace, so their disks count together.
func (c *cloneJob) refuseSmallDisks(ctx context.Context) error {
	if begun, err := modules.Lookup(ctx, c, c.restoredDir()); begun != nil {
		return err // an earlier run has passed this check, and its files are reused
	}
	spaces, err := repo.Tablespaces(ctx, c, c.repoClient(), c.from)
	if err != nil {
		return err
	}
	var free int64
	var devices, dirs []string
	for _, space := range append([]repo.Tablespace{{Location: path.Dir(c.server.Data)}}, spaces...) {
		disk, err := diskAt(ctx, c, space.Location)
		if err != nil {
			return err
		}
		bytes, err := restorekit.FreeBytesAt(ctx, c, disk.dir)
		if err != nil {
			return err
		}
		if !slices.Contains(devices, disk.device) {
			free, devices, dirs = free+bytes, append(devices, disk.device), append(dirs, disk.dir)
		}
	}
	if need := c.from.Info.Size + c.from.Info.Size/10 + 1<<30; free < need {
		return runner.Refusing("%s has too little disk space for the copy of %s", c.Host.Name, c.source).
			Because("the copy needs %s next to the current data, but only %s are free in %s", repo.Size(need), repo.Size(free),
				strings.Join(dirs, " and ")).
			Next("make room, or attach a bigger disk")
	}
	return nil
}

// checkCopy refuses a copy that has a fault, or that needs a file which this member lacks.
func (c *cloneJob) checkCopy(ctx context.Context) error {
	missing, faults, err := c.findFaults(ctx)
	if err != nil {
		return err
	}
	const fix = "correct the fault, with site.yml if the inventory changes, and run this again (the cluster is untouched)"
	var risks override.Risks
	for _, need := range missing {
		risks.Add(c.Observer, ignoreOption(restorekit.DataFaults), c.missingFileRisk(need).Next(fix))
	}
	for _, fault := range faults {
		risks.Add(c.Observer, ignoreOption(restorekit.DataFaults), faultRisk(fault).Next(fix))
	}
	return risks.Settle(c.Target)
}

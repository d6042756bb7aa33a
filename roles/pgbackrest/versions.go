package pgbackrest

import (
	"cmp"
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/internal/newhost"
	"github.com/pgrun/pgrun/runner"
)

// mainPackage is the package of the program.
const mainPackage = "pgbackrest"

// installedVersion returns the version to compare across hosts, since pgBackRest only talks to its own version.
func installedVersion(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	version, err := apt.InstalledVersion(ctx, o, mainPackage)
	if err != nil || version == "" {
		return nil, err
	}
	return map[string]string{"pgBackRest": versions.Upstream(version)}, nil
}

// refuseOtherVersion refuses a new host that cannot get the version of its peers.
func refuseOtherVersion(ctx context.Context, t *runner.Target) error {
	next, err := newhost.PredictVersion(ctx, t.Observer, mainPackage, aptrepo.Offered)
	if err != nil {
		return err
	}
	differing := next.ListDiffering(next.Peers.Own())
	if len(differing) == 0 {
		return nil
	}
	const why = "pgBackRest talks only to its own version"
	if i := slices.IndexFunc(differing, next.IsSourceBehind); i >= 0 {
		return next.RefuseSource(differing[i], why)
	}
	refusal := runner.Refusing("%s", next.Describe(differing[0])).Because(why).
		Next("to upgrade only pgBackRest, which restarts no database, run %s",
			versions.UpgradeCommand(Name, excludeSilent(next.Peers.Own())...)).
		Next("then run site.yml again")
	if next.HasBundle {
		return refusal
	}
	return refusal.Next("or, to upgrade nothing, %s", newhost.AdviseOnArchive(t.Observer))
}

// excludeSilent returns the --limit without which unreachable hosts would end an upgrade.
func excludeSilent(peers versions.Peers) []string {
	pattern := ""
	for _, peer := range peers {
		if peer.Unknown != "" {
			pattern += ",!" + peer.Host
		}
	}
	if pattern == "" {
		return nil
	}
	return []string{"-l", "all" + pattern}
}

// withUpgradeChecks adds to the "ready" action: an upgrade must not interrupt a running backup, or the WAL archiving of
// a guest (another cluster that shares the backup host). Unhealthy backups do not stop the upgrade that repairs them.
func (r *Role) withUpgradeChecks(ready actionFunc) actionFunc {
	return func(ctx context.Context, t *runner.Target) error {
		if version, err := apt.InstalledVersion(ctx, t, mainPackage); err != nil || version == "" {
			return err // a new host is left to site.yml
		}
		if err := refuseUnknownGuests(ctx, t); err != nil || !r.takesBackups(t.View) {
			return err
		}
		has, unhealthy := repo.Read(ctx, t, repo.Of(t.View))
		if unhealthy == nil && has.Status.Lock.Backup.Held {
			return runner.Refusing("a backup of %s is running, and the upgrade would interrupt it", t.Cluster).
				Next("run this again when the backup has finished").Next("to see its progress, run `pgrun status`")
		}
		unhealthy = cmp.Or(ready(ctx, t), unhealthy)
		if unhealthy == nil || !needsAlignment(ctx, t.Observer) {
			return unhealthy
		}
		t.Warn("the backups of %s are unhealthy, but its hosts need the same pgBackRest first. After this upgrade, "+
			"run `pgrun site.yml`", t.Cluster)
		return nil
	}
}

// needsAlignment reports whether a host that takes part in the backups lacks this host's version. With --local the
// other hosts are unknown, and the tags of versions.UpgradeCommand are the operator's word for it.
func needsAlignment(ctx context.Context, o *runner.Observer) bool {
	if o.Local {
		return o.Tagged
	}
	own, _ := apt.InstalledVersion(ctx, o, mainPackage) // the caller has just read it
	users := runner.Names(slices.Concat(o.Group("postgres"), o.Group(group)))
	return slices.ContainsFunc(versions.ReadPeers(ctx, o.Controller).Own(), func(a queries.Listing) bool {
		return a.Unknown == "" && slices.Contains(users, a.Host) &&
			versions.Upstream(a.Value[mainPackage]) != versions.Upstream(own)
	})
}

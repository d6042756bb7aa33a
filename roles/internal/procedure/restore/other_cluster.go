package restore

import (
	"context"
	"net/netip"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/owner"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/runner"
)

// The restored server archives a new timeline, which every later restore follows. So data restored from another
// cluster's backup may be promoted here only after that cluster has stopped. The backup shows which hosts that cluster
// ran on.

// ownerStoppedMarker records that the repository's cluster was found to be stopped. It holds the time of that cluster's
// last WAL.
const ownerStoppedMarker = "unowned"

var (
	// memberRule matches each member's line in pg_hba.conf. The lines for a partner cluster use hostssl.
	memberRule  = regexp.MustCompile(`(?m)^host all ` + pgusers.RewindUser + ` (\S+)/(?:32|128) `)
	portSetting = regexp.MustCompile(`(?m)^port = '?(\d+)`)
)

// otherCluster returns the cluster that the restored data came from, or nil if the data came from this cluster.
func (j *job) otherCluster(ctx context.Context) (*owner.Cluster, error) {
	restored, err := j.systemIn(ctx, j, j.restoredDir())
	if err != nil {
		return nil, err
	}
	present := j.currentSystemID(ctx)
	if present == restored {
		return nil, nil
	}
	hosts, err := j.backedUpHosts(ctx)
	if err != nil {
		return nil, err
	}
	other := &owner.Cluster{
		Hosts: owner.ExcludeMembers(j.View, hosts), Replaced: j.plan.Began,
		IsLost: ignoreOption(restorekit.FormerHosts).IsGiven(j.Observer), Override: "run this again with -e ignore=" +
			restorekit.FormerHosts,
	}
	if system, err := strconv.ParseUint(present, 10, 64); err == nil {
		other.Replaced = time.Unix(int64(system>>32), 0) // initdb stores its start time in the high bits
	}
	return other, nil
}

// backedUpHosts returns the addresses that the members listened on when the backup was taken.
func (j *job) backedUpHosts(ctx context.Context) (hosts []netip.AddrPort, err error) {
	rules, err := modules.ReadText(ctx, j, j.restoredDir()+"/pg_hba.conf")
	if err != nil {
		return nil, err
	}
	settings, err := modules.ReadText(ctx, j, j.restoredDir()+"/postgresql.conf")
	if err != nil {
		return nil, err
	}
	port := j.server.Port
	if found := portSetting.FindStringSubmatch(settings); found != nil {
		port, _ = strconv.Atoi(found[1]) // the pattern has checked it
	}
	for _, found := range memberRule.FindAllStringSubmatch(rules, -1) {
		if address, err := netip.ParseAddr(found[1]); err == nil && !address.IsLoopback() {
			hosts = append(hosts, netip.AddrPortFrom(address, uint16(port)))
		}
	}
	return hosts, nil
}

// awaitOtherCluster refuses to continue if the restored data comes from a cluster that is still running on other hosts.
func (j *job) awaitOtherCluster(ctx context.Context) error {
	restored, err := modules.Lookup(ctx, j, j.restoredDir()+"/global/pg_control")
	if err != nil {
		return err
	}
	isPromoted, err := j.mayBePromoted(ctx)
	if err != nil {
		return err
	}
	if restored == nil || isPromoted { // recheckOtherCluster then compares with what an earlier run recorded
		return nil
	}
	other, err := j.otherCluster(ctx)
	if err != nil {
		return err
	}
	if other == nil {
		return nil
	}
	risk, err := other.FindRisk(ctx, j, j.Target)
	if err != nil {
		return adviseAbandoning(err)
	}
	var risks override.Risks
	j.addFormerHosts(&risks, risk)
	if err := risks.Settle(j.Target); err != nil {
		return err
	}
	if err := j.Ensure(ctx, other.Stopped(j.Target)); err != nil {
		return adviseAbandoning(err)
	}
	return j.Ensure(ctx, j.setMarker(ownerStoppedMarker, other.Archived.UTC().Format(time.RFC3339)))
}

// recheckOtherCluster checks again that the cluster which the backup came from is not running on other hosts. The first
// check was before the WAL replay, which may have taken hours.
func (j *job) recheckOtherCluster(ctx context.Context, risks *override.Risks) error {
	last, err := modules.ReadText(ctx, j, j.markerPath(ownerStoppedMarker))
	if err != nil {
		return err
	}
	if last == "" {
		return nil
	}
	other, err := j.otherCluster(ctx)
	if err != nil {
		return err
	}
	if other == nil {
		return nil
	}
	if other.Archived, err = time.Parse(time.RFC3339, last); err != nil {
		return err
	}
	risk, refusal := other.FindRisk(ctx, j, j.Target)
	if refusal != nil && !runner.IsRefused(refusal) {
		return refusal
	}
	j.addFormerHosts(risks, risk)
	if refusal == nil && (risk == nil || other.IsLost) {
		return nil
	}
	// The recovery finished without that cluster's later writes, so the next run must start over.
	if err := j.discardCopy(ctx); err != nil {
		return err
	}
	return adviseAbandoning(refusal)
}

func (j *job) addFormerHosts(risks *override.Risks, risk *advice.Problem) {
	if risk != nil {
		risks.Add(j.Observer, ignoreOption(restorekit.FormerHosts), risk.Next(abandonAdvice))
	}
}

const (
	abandonAdvice  = "to abandon the restore, for example to choose another target, run `pgrun restore-undo.yml`"
	rollbackAdvice = "to roll back to the old data, run `pgrun restore-undo.yml`"
)

func adviseAbandoning(err error) error {
	return modules.Hint(err, "nothing has been written to the repository; "+abandonAdvice)
}

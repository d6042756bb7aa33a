//go:build integration

package aws

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

func switchBack(t *testing.T, a *awslab.Account) {
	a.Run(t, "region-switchover.yml", "-i", "inventory", "-e", "to="+awslab.ClusterName).Want(t, 0)
	harness.InApp(t, a.ClusterIn(awslab.Ireland).Leader(t), "CREATE TABLE last AS SELECT 7 AS n")
	harness.AwaitAnswer(t, asRegions(a).AwaitStandbyLeader(t, awsStandby), "app", "TABLE last", "7")
}

// runWithoutCache runs pgrun as a machine does that has never listed the instances.
func runWithoutCache(t *testing.T, a *awslab.Account, args ...string) harness.Result {
	t.Helper()
	harness.Must(t, os.RemoveAll(filepath.Join(a.Home(), ".cache", "pgrun")))
	result := a.Run(t, append(args, "-i", "inventory")...)
	t.Logf("pgrun %s took %s:\n%s%s", args, result.Took, result.Stderr, result.Stdout)
	return result
}

func failOver(t *testing.T, a *awslab.Account) harness.Result {
	t.Helper()
	return runWithoutCache(t, a, "region-failover.yml", "-e", "to="+awsStandby, "-e", "consent="+awsStandby)
}

func runOnSurvivors(t *testing.T, a *awslab.Account, script string) {
	t.Helper()
	for _, h := range a.ClusterIn(awslab.Frankfurt).Hosts {
		harness.Exec(t, h, "sh", "-ec", script)
	}
}

// loseRegionAPI shows that hosts which cannot be listed are not taken for dead. The survivors have only the list of a
// pushed run, and then none.
func loseRegionAPI(t *testing.T, a *awslab.Account) {
	runOnSurvivors(t, a, "systemctl stop pgrun-converge.timer pgrun-converge.service; mv /var/cache/pgrun /root/cache")
	harness.Must(t, a.Inject(t.Context(), front.Faults{Silent: awslab.Ireland}))
	failOver(t, a).Want(t, 6).WantOutput(t, "accepts writes")
	runWithoutCache(t, a, "site.yml").Want(t, 4).WantOutput(t, "needs all hosts")

	runOnSurvivors(t, a, "rm /var/lib/pgrun/*.instances.json")
	failOver(t, a).Want(t, 4).WantOutput(t, "cannot check whether they still run")
	runWithoutCache(t, a, "status").Want(t, 6).WantOutput(t, "the hosts in eu-west-1 are unknown")
	asRegions(a).AwaitStandbyLeader(t, awsStandby)
	runOnSurvivors(t, a, "mv -T /root/cache /var/cache/pgrun")
}

// loseRegionHosts runs the commands of docs/aws.md. The survivors have only the lists of their own runs.
func loseRegionHosts(t *testing.T, a *awslab.Account) {
	runOnSurvivors(t, a, "systemctl start pgrun-converge.timer")
	for _, h := range a.ClusterIn(awslab.Ireland).Hosts {
		harness.Must(t, h.Kill(t.Context()))
	}
	runOnSurvivors(t, a, "rm -f /run/pgrun/converged; systemctl start pgrun-converge.service") // its hourly run is due
	runWithoutCache(t, a, "status", "--accept-new-host-keys").Want(t, 6).WantOutput(t, "db1").
		WantOutput(t, "waiting for AWS")
	runWithoutCache(t, a, "region-failover.yml", "-e", "to="+awsStandby, "--check").WantOutput(t, "may be lost")
	failOver(t, a).Want(t, 0).WantOutput(t, "secrets are read in "+awslab.Frankfurt)
	runWithoutCache(t, a, "connect").Want(t, 0).WantOutput(t, awslab.Frankfurt+".main.internal")
	a.AwaitFirstWrite(t, "lb2", time.Minute)
	harness.AwaitAnswer(t, a.ClusterIn(awslab.Frankfurt).Leader(t), "app", "TABLE last", "7")
}

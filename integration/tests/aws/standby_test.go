//go:build integration

package aws

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
)

const awsStandby = "main-dr"

// TestStandbyFromUserData boots a cluster and its standby cluster from the same user data, switches over, and checks
// that the timers do not undo that. Then the first region is lost.
func TestStandbyFromUserData(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "standby", Regions: []string{awslab.Ireland, awslab.Frankfurt}})
	a.WriteInventory(t, "--standby", awsStandby)
	for _, side := range []string{cloud.ClusterVars, cloud.StandbyVars} {
		harness.Must(t, a.Inventory().Set(side, "cluster.expected", "{etcd: 1, postgres: 2, balancers: 1}"))
	}
	backUpToS3(t, a)
	a.UserData = a.Publish(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *awslab.Account)
	}{
		{"the standby boots first", standbyBootsFirst},
		{"the archive in S3 is the fallback", checkS3Fallback},
		{"timers keep a switchover", checkTimersKeepSwitchover},
		{"status", awaitHealthyStatus},
		{"the first region is primary again", switchBack},
		{"only its API is lost", loseRegionAPI},
		{"its hosts are lost too", loseRegionHosts},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, a) }) {
			return
		}
	}
}

// asRegions wraps the account for use with the helpers of regionlab.
func asRegions(a *awslab.Account) *regionlab.Regions {
	return &regionlab.Regions{Sides: map[string]*harness.Cluster{awslab.ClusterName: a.ClusterIn(awslab.Ireland),
		awsStandby: a.ClusterIn(awslab.Frankfurt)}}
}

func standbyBootsFirst(t *testing.T, a *awslab.Account) {
	a.LaunchMembers(t, a.Spec("db3", awslab.Frankfurt, awslab.Server), a.Spec("db4", awslab.Frankfurt, "postgres"),
		a.Spec("lb2", awslab.Frankfurt, "balancers"))
	awslab.AwaitWaitingLog(t, a.Members["db3"], awslab.ClusterName)
	a.LaunchMembers(t, a.Spec("db1", awslab.Ireland, awslab.Server))
	// This run knows only db1, and db2 may become the leader.
	awslab.AwaitWaitingLog(t, a.Members["db3"], "responds as the primary")
	a.LaunchMembers(t, a.Spec("db2", awslab.Ireland, "postgres"), a.Spec("lb1", awslab.Ireland, "balancers"))
	a.AwaitFirstWrite(t, "lb1", 10*time.Minute)
	t.Logf("%s is the leader", a.ClusterIn(awslab.Ireland).Leader(t).Name)
	a.AwaitBoot(t, 10*time.Minute)
	a.ClusterIn(awslab.Ireland).AwaitMembers(t, time.Minute)
	asRegions(a).AwaitStandbyLeader(t, awsStandby)

	reads := a.BalancerEndpoint(t, "lb2")
	reads.Port = 5001
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		follows, err := reads.Bool(ctx, "SELECT pg_is_in_recovery() AND count(*) > 0 FROM came")
		if err != nil {
			return err
		}
		if !follows {
			return fmt.Errorf("lb2 does not route to a standby of %s", awslab.ClusterName)
		}
		return nil
	})
	// An instance that has booted while EC2 listed only a part of the other cluster learns of the rest by its timer.
	harness.Eventually(t, 3*time.Minute, func(context.Context) error {
		if r := a.Run(t, "site.yml", "-i", "inventory", "--check"); r.Code != 0 {
			return fmt.Errorf("the timers have left changes:\n%s", r.Output())
		}
		return nil
	})
	a.Run(t, "site.yml", "-i", "inventory", "--output", "json").WantUnchanged(t, len(a.Members))
}

// checkS3Fallback blocks the standby cluster's access to the source's PostgreSQL, so that it must replay from S3.
func checkS3Fallback(t *testing.T, a *awslab.Account) {
	leader, standby := a.ClusterIn(awslab.Ireland).Leader(t), asRegions(a).AwaitStandbyLeader(t, awsStandby)
	rules := func(op string) {
		for _, from := range a.ClusterIn(awslab.Frankfurt).Databases() {
			for _, to := range a.ClusterIn(awslab.Ireland).Databases() {
				rule := " OUTPUT -p tcp --dport 5432 -j REJECT --reject-with tcp-reset -d " + to.Address.String()
				harness.Must(t, from.Iptables(t.Context(), strings.Fields(op+rule)...))
			}
		}
	}
	const streams = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"
	rules("-I")
	harness.SQL(t, leader, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name ~ "+
		"'^standby_'")
	harness.AwaitAnswer(t, standby, "postgres", streams, "0")
	harness.InApp(t, leader, "CREATE TABLE archived AS SELECT 1 AS n")
	harness.SQL(t, leader, "SELECT pg_switch_wal()")
	harness.AwaitAnswer(t, standby, "app", "TABLE archived", "1")
	if harness.SQL(t, standby, streams) != "0" {
		t.Errorf("%s streams, so the table need not have come from the archive", standby.Name)
	}
	rules("-D")
	asRegions(a).AwaitStandbyLeader(t, awsStandby)
}

func checkTimersKeepSwitchover(t *testing.T, a *awslab.Account) {
	e := a.BalancerEndpoint(t, "lb1")
	e.URI = fmt.Sprintf("postgresql://app@%s:6432,%s:6432/app?target_session_attrs=read-write&sslmode=require",
		a.Members["lb1"].Address, a.Members["lb2"].Address)
	e.Patience = 2 * harness.MaxHold
	w := harness.WriteTo(t, e, "sides")
	a.Run(t, "region-switchover.yml", "-i", "inventory", "-e", "to="+awsStandby).Want(t, 0).WantOutput(t, "full backup")
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "switchover of instances", regionlab.SwitchoverGap)

	// The newer inventory still sets standby_of on the cluster that is now the primary.
	w = harness.WriteTo(t, a.BalancerEndpoint(t, "lb2"), "timers")
	harness.Must(t, a.Inventory().Set(cloud.ServerVars, "postgres.parameters.work_mem", "13MB"))
	a.Publish(t)
	awaitAnswerOnAll(t, a, "SHOW work_mem", "13MB")
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "the timers after a switchover", time.Second)
	const count = "SELECT count(*) FROM timers"
	harness.AwaitAnswer(t, asRegions(a).AwaitStandbyLeader(t, awslab.ClusterName), "app", count,
		harness.InApp(t, a.ClusterIn(awslab.Frankfurt).Leader(t), count))
}

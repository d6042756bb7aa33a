//go:build integration

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
)

const awsStandby = "main-dr"

// TestStandbyFromUserData boots a cluster and its standby from the same user data, changes their sides, and lets the
// timers run.
func TestStandbyFromUserData(t *testing.T) {
	t.Parallel()
	a := openAccount(t, cloud.Config{Name: "standby", Regions: []string{ireland, frankfurt}})
	a.describe(t, "--standby", awsStandby)
	for _, side := range []string{cloud.ClusterVars, cloud.StandbyVars} {
		must(t, a.Inventory().Set(side, "cluster.expected", "{etcd: 1, postgres: 2, balancers: 1}"))
	}
	a.backUpToS3(t)
	a.userData = a.publish(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *account)
	}{
		{"the standby boots first", standbyBootsFirst},
		{"the archive in S3 is the fallback", standbyReadsS3},
		{"timers keep a switchover", timersKeepASwitchover},
		{"status", allIsWell},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, a) }) {
			return
		}
	}
}

// sides has the account for the helpers of TestRegions.
func (a *account) sides() *regions {
	return &regions{sides: map[string]*cluster{awsCluster: a.cluster(ireland), awsStandby: a.cluster(frankfurt)}}
}

func standbyBootsFirst(t *testing.T, a *account) {
	a.launch(t, a.spec("db3", frankfurt, server), a.spec("db4", frankfurt, "postgres"),
		a.spec("lb2", frankfurt, "balancers"))
	waitsFor(t, a.members["db3"], awsCluster)
	a.launch(t, a.spec("db1", ireland, server), a.spec("db2", ireland, "postgres"), a.spec("lb1", ireland, "balancers"))
	a.firstWrite(t, "lb1", 10*time.Minute)
	a.booted(t, 10*time.Minute)
	a.cluster(ireland).whole(t, time.Minute)
	a.sides().standbyLeader(t, awsStandby)

	reads := a.through(t, "lb2")
	reads.Port = 5001
	eventually(t, time.Minute, func(ctx context.Context) error {
		follows, err := reads.Bool(ctx, "SELECT pg_is_in_recovery() AND count(*) > 0 FROM came")
		if err != nil {
			return err
		}
		if !follows {
			return fmt.Errorf("lb2 does not lead to a standby of %s", awsCluster)
		}
		return nil
	})
	a.pgrun(t, "site.yml", "-i", "inventory", "--output", "json").unchanged(t, len(a.members))
}

// standbyReadsS3 lets no member of the standby reach the source's PostgreSQL.
func standbyReadsS3(t *testing.T, a *account) {
	leader, standby := a.cluster(ireland).leader(t), a.sides().standbyLeader(t, awsStandby)
	rules := func(verb string) {
		for _, from := range a.cluster(frankfurt).Databases() {
			for _, to := range a.cluster(ireland).Databases() {
				rule := " OUTPUT -p tcp --dport 5432 -j REJECT --reject-with tcp-reset -d " + to.Address.String()
				must(t, from.Iptables(t.Context(), strings.Fields(verb+rule)...))
			}
		}
	}
	const streams = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"
	rules("-I")
	sql(t, leader, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name ~ '^standby_'")
	answersSoon(t, standby, "postgres", streams, "0")
	inApp(t, leader, "CREATE TABLE archived AS SELECT 1 AS n")
	sql(t, leader, "SELECT pg_switch_wal()")
	answersSoon(t, standby, "app", "TABLE archived", "1")
	if sql(t, standby, streams) != "0" {
		t.Errorf("%s streams, so the table need not have come from the archive", standby.Name)
	}
	rules("-D")
	a.sides().standbyLeader(t, awsStandby)
}

func timersKeepASwitchover(t *testing.T, a *account) {
	e := a.through(t, "lb1")
	e.URI = fmt.Sprintf("postgresql://app@%s:6432,%s:6432/app?target_session_attrs=read-write&sslmode=require",
		a.members["lb1"].Address, a.members["lb2"].Address)
	e.Patience = 2 * longestHold
	w := writeTo(t, e, "sides")
	a.pgrun(t, "region-switchover.yml", "-i", "inventory", "-e", "to="+awsStandby).want(t, 0).says(t, "full backup")
	w.flows(t, time.Minute)
	w.end(t, "switchover of instances", regionGap)

	// The newer inventory still has standby_of on the side that now takes writes.
	w = writeTo(t, a.through(t, "lb2"), "timers")
	must(t, a.Inventory().Set(cloud.ServerVars, "postgres.parameters.work_mem", "13MB"))
	a.publish(t)
	a.allAnswer(t, "SHOW work_mem", "13MB")
	w.flows(t, time.Minute)
	w.end(t, "the timers after a switchover", time.Second)
	const count = "SELECT count(*) FROM timers"
	answersSoon(t, a.sides().standbyLeader(t, awsCluster), "app", count, inApp(t, a.cluster(frankfurt).leader(t), count))
}

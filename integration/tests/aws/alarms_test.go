//go:build integration

package aws

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestAlarmsFromUserData checks that the timers log what the alarms of examples/aws match, and only when they should.
// It also replaces an SSH key through the inventory.
func TestAlarmsFromUserData(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "alarms", Regions: []string{awslab.Ireland}})
	a.WriteInventory(t)
	harness.Must(t, a.Inventory().Set(cloud.ClusterVars, "cluster.expected", "{etcd: 1, postgres: 2, balancers: 1}"))
	backUpToS3(t, a)
	listSSHKey(t, a, "key")
	a.UserData = a.Publish(t)
	a.LaunchMembers(t, a.Spec("db1", awslab.Ireland, awslab.Server), a.Spec("db2", awslab.Ireland, "postgres"),
		a.Spec("lb1", awslab.Ireland, "balancers"))
	a.AwaitBoot(t, 15*time.Minute)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *awslab.Account)
	}{
		{"a healthy cluster", awaitHealthyReports},
		{"a new SSH key", replaceSSHKey},
		{"a broken archive", breakArchive},
		{"a failed backup", retryBackup},
		{"both work again", awaitHealthyReports},
		{"a stopped balancer", func(t *testing.T, a *awslab.Account) { stopInstance(t, a, "lb1") }},
		{"a stopped database host", func(t *testing.T, a *awslab.Account) { stopInstance(t, a, "db2") }},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, a) }) {
			return
		}
	}
}

// awaitReport waits for a new line that a metric filter matches, and that has all the words. It empties the log first.
func awaitReport(t *testing.T, i *cloud.Instance, filter awslab.MetricFilter, words ...string) {
	t.Helper()
	harness.Exec(t, i.Host, "sh", "-c", "cat /var/log/pgrun.json >>/var/log/pgrun.json.1; : >/var/log/pgrun.json")
	harness.Eventually(t, 6*time.Minute, func(ctx context.Context) error {
		log, err := i.Host.Exec(context.WithoutCancel(ctx), "grep", "-F", `"health"`, "/var/log/pgrun.json")
		for line := range strings.Lines(log) {
			lacks := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
			if filter.Matches(line) && !lacks {
				t.Log(strings.TrimSpace(line))
				return nil
			}
		}
		time.Sleep(2 * time.Second) // leave the CPU to the instances
		return fmt.Errorf("%s has logged nothing with %q for %v (%v):\n%s", i.Name, words, filter, err, log)
	})
}

// hurryTimer makes the next report due at once.
func hurryTimer(t *testing.T, i *cloud.Instance) {
	t.Helper()
	harness.Exec(t, i.Host, "rm", "-f", "/run/pgrun/converged.health")
}

func awaitHealthyReports(t *testing.T, a *awslab.Account) {
	for _, i := range a.Members {
		hurryTimer(t, i)
		awaitReport(t, i, awslab.ReadMetricFilter(t, "reports", i.Name), `"ok":true`)
	}
}

const backupUnit = "pgrun-backup@diff.service"

// breakArchive takes the bucket away until archiving and a backup have failed.
func breakArchive(t *testing.T, a *awslab.Account) {
	leader := a.ClusterIn().Leader(t)
	harness.Exec(t, a.AWS, "mv", "/srv/s3/backups", "/srv/away")
	harness.InApp(t, leader, "CREATE TABLE unarchived AS SELECT 1")
	segment := harness.SwitchWAL(t, leader)
	harness.AwaitAnswer(t, leader, "postgres", "SELECT last_failed_time > last_archived_time FROM pg_stat_archiver", "t")
	awaitReport(t, a.Members[leader.Name], awslab.ReadMetricFilter(t, "faults", ""), `"code":"archiving-failed"`)
	if _, err := leader.Exec(t.Context(), "systemctl", "start", backupUnit); err == nil {
		t.Fatal("a backup has succeeded without its bucket")
	}

	harness.Exec(t, a.AWS, "mv", "/srv/away", "/srv/s3/backups")
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error {
		_, err := a.AWS.Exec(ctx, "sh", "-c", `sleep 1; find /srv/s3/backups -name "$0-*" | grep .`, segment)
		return err
	})
}

func retryBackup(t *testing.T, a *awslab.Account) {
	leader := a.Members[a.ClusterIn().Leader(t).Name]
	hurryTimer(t, leader)
	awaitReport(t, leader, awslab.ReadMetricFilter(t, "faults", ""), `"code":"backup-failed"`)
	harness.Exec(t, leader.Host, "systemctl", "start", backupUnit)
}

func stopInstance(t *testing.T, a *awslab.Account, name string) {
	harness.Must(t, a.Stop(t.Context(), a.Members[name]))
	hurryTimer(t, a.Members["db1"])
	awaitReport(t, a.Members["db1"], awslab.ReadMetricFilter(t, "faults", ""), `"code":"instance-stopped"`,
		`"object":"`+name+`"`)
}

//go:build bench

package bench

import (
	"context"
	"fmt"
	"os"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBenchProduction times a second run of the production example. It then measures how fast the leader archives a WAL
// backlog, alternating between pgrun's archive_command and plain pgBackRest. The segments are nearly empty, so the
// command's startup time dominates.
func TestBenchProduction(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	const segments, alone = 40, "pgbackrest archive-push --stanza=%s %%p"
	names := []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"}
	c := harness.StartLab(t, lab.Config{Name: "bench-archive", Ready: true, Hosts: names})
	useExample(t, c, "production")
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	benchFanout(t, f, c)
	totalCPU(t, f, c)
	benchReload(t, f, c)
	leader := c.Leader(t)
	ours := harness.SQL(t, leader, "SHOW archive_command")
	stanza := harness.SQL(t, leader, "SHOW cluster_name")
	var baseline, took []time.Duration
	for range 3 {
		baseline = append(baseline, timeBacklog(t, leader, segments, fmt.Sprintf(alone, stanza)))
		took = append(took, timeBacklog(t, leader, segments, ours))
	}
	rate := func(d []time.Duration) string { return fmt.Sprintf("%.1f", segments/median(d).Seconds()) }
	f.addRow("pgBackRest alone, segments a second", rate(baseline), "baseline")
	f.addRow("archive_command, segments a second", rate(took), "")
	f.checkAtMost(t, "  archiving, ratio to the baseline", "%.2f", durationRatio(median(took), median(baseline)), 1.6)
}

// benchReload compares a run that changes one setting, which needs only a reload, with the run after it.
func benchReload(t *testing.T, f resultTable, c *harness.Cluster) {
	var changed, unchanged []time.Duration
	for i := range harness.MinRuns {
		value := fmt.Sprint(200 + i)
		setting := "{postgres: {parameters: {default_statistics_target: " + value + "}}}"
		changed = append(changed, c.Site(t, "-e", setting).Want(t, 0).Took)
		for _, h := range c.Databases() {
			harness.AwaitAnswer(t, h, "postgres", "SHOW default_statistics_target", value)
		}
		unchanged = append(unchanged, c.Site(t, "-e", setting).WantUnchanged(t, len(c.Hosts)).Took)
	}
	f.addRow("one changed setting", formatSpread(changed), "")
	f.checkAtMost(t, "  one changed setting, ratio to a second run (medians)", "%.2f",
		durationRatio(median(changed), median(unchanged)), 2)
}

// timeBacklog builds up a backlog of segments, and returns how long command takes to archive them, by the server's
// clock.
func timeBacklog(t *testing.T, leader *lab.Host, segments int, command string) time.Duration {
	t.Helper()
	const gate = "/run/postgresql/bench-waits"
	harness.Exec(t, leader, "touch", gate)
	harness.SQL(t, leader, "ALTER SYSTEM SET archive_command = 'while [ -e "+gate+" ]; do sleep 0.01; done; "+command+"'")
	harness.SQL(t, leader, "SELECT pg_reload_conf(), pg_sleep(1)")
	var newest string
	for range segments {
		harness.SQL(t, leader, "SELECT pg_current_xact_id()")
		newest = harness.SQL(t, leader, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
	}
	begun := harness.Exec(t, leader, "sh", "-c", "rm "+gate+" && date +%s.%N")
	time.Sleep(5 * time.Second) // polling would take CPU from the archiver
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if last := harness.SQL(t, leader, "SELECT last_archived_wal FROM pg_stat_archiver"); last < newest {
			return fmt.Errorf("the archive has %s, and not yet %s", last, newest)
		}
		return nil
	})
	seconds := harness.SQL(t, leader, "SELECT extract(epoch FROM last_archived_time) - "+begun+" FROM pg_stat_archiver")
	took, err := time.ParseDuration(seconds + "s")
	if err != nil {
		t.Fatal(err)
	}
	return took
}

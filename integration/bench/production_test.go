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

// TestBenchProduction times a second run of that topology. Then it tells how fast the leader archives a backlog of
// WAL, and pgBackRest alone does, in turns. The segments are nearly empty, so the command's start counts most.
func TestBenchProduction(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	const segments, alone = 40, "pgbackrest archive-push --stanza=%s %%p"
	names := []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"}
	c := harness.StartLab(t, lab.Config{Name: "bench-archive", Ready: true, Hosts: names})
	useExample(t, c, "production")
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	fanout(t, f, c)
	leader := c.Leader(t)
	ours := harness.SQL(t, leader, "SHOW archive_command")
	stanza := harness.SQL(t, leader, "SHOW cluster_name")
	var floor, took []time.Duration
	for range 3 {
		floor = append(floor, backlog(t, leader, segments, fmt.Sprintf(alone, stanza)))
		took = append(took, backlog(t, leader, segments, ours))
	}
	rate := func(d []time.Duration) string { return fmt.Sprintf("%.1f", segments/median(d).Seconds()) }
	f.line("pgBackRest alone, segments a second", rate(floor), "the floor")
	f.line("archive_command, segments a second", rate(took), "")
	f.atMost(t, "  archiving, so many times the floor", "%.2f", ratio(median(took), median(floor)), 1.6)
}

// backlog lets segments wait, and returns how long a command then takes for them, by the server's own clock.
func backlog(t *testing.T, leader *lab.Host, segments int, command string) time.Duration {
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
	time.Sleep(5 * time.Second) // asking takes CPU from the archiver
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

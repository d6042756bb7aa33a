//go:build integration

package regions

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegions runs the example two-regions through its whole lifecycle.
func TestRegions(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions", Ready: true}, "db1 db2 db3 lb1 backup1", "db4 db5 db6 lb2 backup2")
	runSteps(t, r,
		regionStep{"built", buildRegions}, regionStep{"switched over and back", switchOver},
		regionStep{"leaders move", moveLeaders}, regionStep{"from the archive", catchUpFromArchive},
		regionStep{"failed over", failOver},
	)
}

func buildRegions(t *testing.T, r *regionlab.Regions) {
	r.Site(t).Want(t, 0)
	r.CheckFollows(t, "milan", "paris")
	if r.Host("lb2") != nil {
		standby, err := r.Sides["milan"].Endpoint(t, 5001).Bool(t.Context(), "select pg_is_in_recovery()")
		harness.Must(t, err)
		if !standby {
			t.Error("the balancer of milan does not route to a standby")
		}
	}
	if got := harness.SQL(t, r.AwaitStandbyLeader(t, "milan"),
		"SELECT conninfo FROM pg_stat_wal_receiver"); !strings.Contains(got,
		"sslmode=verify-full") {
		t.Errorf("the standby does not verify its source: %s", got)
	}
	r.Run(t, "region-failover.yml", "-e", "to=milan", "-e", "consent=milan").Want(t, harness.ExitRefused).
		WantOutput(t, "paris accepts writes")
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, harness.ExitRefused).WantOutput(t, "is not discarded")
	r.Run(t, "region-switchover.yml", "-e", "to=milan", "--check").Want(t, harness.ExitWouldChange).WantOutput(t,
		"becomes the standby")
	r.Site(t).WantUnchanged(t, r.HostCount())
}

// identifyCopies returns a fingerprint of each member's data that changes if the data is re-cloned or rewound.
func identifyCopies(t *testing.T, r *regionlab.Regions) (list []string) {
	for _, h := range r.Databases() {
		list = append(list, harness.Exec(t, h, "sh", "-c", "stat -c '%i %W' /var/lib/postgresql/*/*/PG_VERSION; "+
			"journalctl -u patroni | grep -c 'running pg_rewind' || true"))
	}
	return list
}

func switchOver(t *testing.T, r *regionlab.Regions) {
	before := identifyCopies(t, r)
	for _, sides := range [][2]string{{"milan", "paris"}, {"paris", "milan"}} {
		to, from := sides[0], sides[1]
		w := r.StartWriting(t, "to_"+to)
		done := r.Run(t, "region-switchover.yml", "-e", "to="+to).Want(t, 0).WantOutput(t, "switched over from "+from)
		if r.Host("backup1") != nil {
			done.WantOutput(t, "full backup")
		}
		r.CheckClientRouting(t)
		w.AwaitWrites(t, time.Minute)
		w.Finish(t, "switchover to "+to, regionlab.SwitchoverGap)
		r.CheckFollows(t, from, to)
		r.Run(t, "region-switchover.yml", "-e", "to="+to, "--output", "json").WantUnchanged(t, r.HostCount())
	}
	if after := identifyCopies(t, r); !slices.Equal(before, after) {
		t.Errorf("data was copied or rewound: %q, and before %q", after, before)
	}
}

// moveLeaders stops the source's leader, and then restarts the members of both clusters one by one.
func moveLeaders(t *testing.T, r *regionlab.Regions) {
	w, leader := r.StartWriting(t, "moved"), r.Sides["paris"].Leader(t)
	harness.Exec(t, leader, "systemctl", "stop", "patroni")
	w.AwaitWrites(t, time.Minute)
	harness.Exec(t, leader, "systemctl", "start", "patroni")
	r.Sides["paris"].AwaitMembers(t, 2*time.Minute)
	first := r.AwaitStandbyLeader(t, "milan")
	r.Run(t, "restart.yml", "-l", "milan", "-e", "force=true").Want(t, 0)
	if r.AwaitStandbyLeader(t, "milan") == first {
		t.Error("the standby leader has not handed over")
	}
	w.Finish(t, "leaders move", time.Minute)
	r.Run(t, "rolling-upgrade.yml").Want(t, 0)
	const count = "SELECT count(*) FROM moved"
	harness.AwaitAnswer(t, first, "app", count, harness.InApp(t, r.Sides["paris"].Leader(t), count))
}

// catchUpFromArchive breaks the standby cluster's stream and slot, so that it must replay from the source's archive.
func catchUpFromArchive(t *testing.T, r *regionlab.Regions) {
	router, leader, standby := r.Host("router"), r.Sides["paris"].Leader(t), r.AwaitStandbyLeader(t, "milan")
	rule := strings.Fields("FORWARD -p tcp --dport 5432 -j REJECT --reject-with tcp-reset")
	harness.Must(t, router.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	harness.SQL(t, leader, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = "+
		"'standby_milan'")
	harness.SQL(t, leader, "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'")
	harness.SQL(t, leader, "ALTER SYSTEM SET wal_keep_size = 0")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.InApp(t, leader, "CREATE TABLE archived (n int)")
	for range 12 {
		harness.InApp(t, leader, "INSERT INTO archived VALUES (1); SELECT pg_switch_wal()")
	}
	harness.InApp(t, leader, "CHECKPOINT; SELECT pg_switch_wal()")
	harness.AwaitAnswer(t, standby, "app", "SELECT count(*) FROM archived", "12")
	r.Run(t, "status").WantOutput(t, "milan is not streaming from paris")
	r.Run(t, "region-switchover.yml", "-e", "to=milan").Want(t, harness.ExitRefused)
	harness.SQL(t, leader, "ALTER SYSTEM RESET ALL")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.Must(t, router.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	r.AwaitStandbyLeader(t, "milan")
	r.Run(t, "region-rejoin.yml", "-e", "consent=milan").Want(t, 0)
	r.CheckFollows(t, "milan", "paris")
}

// failOver cuts paris off while a client there keeps writing.
func failOver(t *testing.T, r *regionlab.Regions) {
	old, former := harness.WriteTo(t, r.AppEndpointOf(t, "paris"), "diverged"), r.Sides["paris"].Leader(t)
	harness.AwaitAnswer(t, r.AwaitStandbyLeader(t, "milan"), "app", "SELECT count(*) > 10 FROM diverged", "t")
	heal := cutOffRegion(t, r, "paris")
	failover := []string{"-e", "to=milan", "-e", "consent=milan", "--output", "json"}
	r.Run(t, "region-failover.yml", "-e", "to=milan", "--check").Want(t, harness.ExitWouldChange).WantOutput(t,
		"may be lost")
	done := r.Run(t, "region-failover.yml", failover...).Want(t, 0)
	checkLossWithinReport(t, r, old, done)
	w := harness.WriteTo(t, r.AppEndpointOf(t, "milan"), "after")
	if changes := r.Run(t, "region-failover.yml", failover...).Want(t, 0).Changes(); len(changes) > 0 {
		t.Errorf("a second failover has changed %q", changes)
	}
	old.AwaitWrites(t, time.Minute)

	heal.ssh()
	checkTwoPrimariesReported(t, r)

	healed := time.Now()
	heal.link()
	learnt := checkFenced(t, r, former)
	old.Stop()
	// The acknowledgement of one commit may have been in flight.
	if last, known := old.Ledger.LastBefore(time.Now()), old.Ledger.LastBefore(learnt); last > known+1 {
		t.Errorf("paris has acknowledged %d rows after it had learnt of the failover", last-known)
	}
	t.Logf("measured: the former source is fenced %.1f s after the link is back", learnt.Sub(healed).Seconds())
	r.Run(t, "status").WantOutput(t, "paris is fenced")
	for _, h := range r.Sides["paris"].Databases() {
		checkFenced(t, r, h)
	}
	for _, h := range r.Sides["paris"].Balancers() { // no run has reconfigured them
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := h.Exec(ctx, "sh", "-c", "nft list table inet pgrun_endpoints | grep -cE 'dport (5001|6432) ' | grep -x 2")
			return err
		})
	}
	r.CheckClientRouting(t)
	r.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "region-rejoin.yml")
	r.Run(t, "region-rejoin.yml", "--check").Want(t, harness.ExitWouldChange).WantOutput(t, "set aside")
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, 0).WantOutput(t, "former data is kept in")
	r.CheckClientRouting(t)
	w.Finish(t, "rejoin", 5*time.Second)
	r.CheckFollows(t, "paris", "milan")
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris", "--output", "json").WantUnchanged(t, r.HostCount())
	countRowsKeptAside(t, r, former, old.Ledger.Acked())
}

// checkLossWithinReport checks that milan lacks no row that paris had acknowledged at the reported time.
func checkLossWithinReport(t *testing.T, r *regionlab.Regions, old *harness.Traffic, done harness.Result) {
	at := slices.IndexFunc(done.Events, func(e harness.Event) bool { return e.Figures["last_commit_us"] > 0 })
	if at < 0 {
		t.Fatalf("the loss is not reported:\n%s", harness.Tail(done.Stdout, 3000))
	}
	reported := time.UnixMicro(done.Events[at].Figures["last_commit_us"])
	has, err := strconv.ParseInt(harness.InApp(t, r.Sides["milan"].Leader(t), "SELECT max(id) FROM diverged"), 10, 64)
	harness.Must(t, err)
	t.Cleanup(func() { // the ledger may be read when the writer has stopped
		old.Stop()
		if safe := old.Ledger.LastBefore(reported); has < safe || safe == 0 {
			t.Errorf("milan has %d rows, and %d were acknowledged before %s", has, safe, reported)
		}
	})
}

func checkFenced(t *testing.T, r *regionlab.Regions, h *lab.Host) (at time.Time) {
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		text, err := h.Exec(ctx, "cat", "/etc/patroni/fenced")
		if err == nil {
			at, err = time.Parse(time.RFC3339Nano, strings.TrimSpace(text))
		}
		return err
	})
	return at
}

// countRowsKeptAside starts a server on the old data as docs/regions.md describes, and counts its rows.
func countRowsKeptAside(t *testing.T, r *regionlab.Regions, h *lab.Host, acknowledged int) {
	const script = `cd /var/lib/postgresql/$0/paris.diverged-*
/usr/lib/postgresql/$0/bin/pg_ctl start -s -D . -l /tmp/aside.log
test "$(psql -p 5999 -XAtc 'SHOW max_logical_replication_workers' app)" = 0
psql -p 5999 -XAtc 'SELECT count(*) FROM diverged' app
/usr/lib/postgresql/$0/bin/pg_ctl stop -s -D .`
	rows, err := strconv.Atoi(harness.Exec(t, h, "runuser", "-u", "postgres", "--", "sh", "-ec", script, r.Postgres()))
	harness.Must(t, err)
	if rows < acknowledged {
		t.Errorf("the old data has %d rows of %d", rows, acknowledged)
	}
}

//go:build integration

package regions

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsOutcome switches regions with logical slots, a subscription and an unlogged table. Only milan has a
// pooler.
func TestRegionsOutcome(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "regions-outcome", Extras: lab.Extras{Stage: "former"}}
	r := regionlab.Start(t, config, "db1 lb1", "db4 db5 lb2")
	harness.WriteFile(t, r.Inventory(), strings.Replace(string(harness.ReadFile(t, r.Inventory())),
		"poolers:\n      hosts: {lb1: {}, lb2: {}}", "poolers:\n      hosts: {lb2: {}}", 1))
	harness.WriteFile(t, filepath.Join(r.Dir, "group_vars", "postgres.yml"), outboxVars)
	harness.WriteFile(t, filepath.Join(r.Dir, "group_vars", "milan.yml"),
		"postgres: {parameters: {statement_timeout: 7min}}\n")
	r.Site(t).Want(t, 0)
	r.CheckClientRouting(t)
	publisher := fixturelab.StartExternalServer(t, r.Host("router"))
	harness.InApp(t, r.Host("db1"), `CREATE SCHEMA live; CREATE TABLE live.feed (id bigint PRIMARY KEY, payload text);
CREATE UNLOGGED TABLE carts AS SELECT 1 AS id;
CREATE TABLE racing (server inet DEFAULT inet_server_addr(), at pg_lsn DEFAULT pg_current_wal_insert_lsn());
GRANT INSERT ON racing TO app`)
	publisher.StartFeed(t, r.Host("db1"))
	runSteps(t, r,
		regionStep{"refused", checkSwitchoverRefused},
		regionStep{"switched over and back", func(t *testing.T, r *regionlab.Regions) {
			switchOverWithSlot(t, r)
			publisher.AwaitFeed(t, r.Databases()...)
			r.Run(t, "region-switchover.yml", "-e", "to=paris", "-e", loseOutbox).Want(t, 0)
			r.CheckClientRouting(t)
			publisher.AwaitFeed(t, r.Databases()...)
		}},
		regionStep{"two primaries", resolveTwoPrimaries},
	)
}

// TestRegionsWithoutBalancers has clients connect directly to poolers on the database hosts.
func TestRegionsWithoutBalancers(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions-beside", Extras: lab.Extras{Stage: "former"}}, "db1", "db4")
	harness.WriteFile(t, r.Inventory(), strings.Replace(string(harness.ReadFile(t, r.Inventory())),
		"poolers:\n      hosts: {}", "poolers:\n      hosts: {db1: {}, db4: {}}", 1))
	r.Clients = r.StartClients(t)
	r.Site(t).Want(t, 0)
	if uri := r.Clients.Connect(t).Printed.URI; strings.Count(uri, ":6432") != 2 {
		t.Fatalf("%s does not name two poolers", uri)
	}
	r.CheckClientRouting(t)
	r.Run(t, "region-switchover.yml", "-e", "to=milan").Want(t, 0)
	r.CheckClientRouting(t)
	harness.Exec(t, r.Host("db4"), "systemctl", "stop", "patroni")
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if done := r.Run(t, "region-failover.yml", "-e", "to=paris", "-e", "consent=paris"); done.Code != 0 {
			return errors.New(harness.Tail(done.Stdout, 1500))
		}
		return nil
	})
	r.CheckClientRouting(t)
	r.Run(t, "region-rejoin.yml", "-e", "consent=milan").Want(t, 0)
	r.CheckClientRouting(t)
}

const loseOutbox = "{patroni: {lose_slots: [outbox]}}"

// checkSwitchoverRefused checks the refusals when a replica of the standby cluster lacks a file and cannot reach the
// publisher.
func checkSwitchoverRefused(t *testing.T, r *regionlab.Regions) {
	replica := r.Host("db4")
	leader := r.AwaitStandbyLeader(t, "milan")
	if leader == replica {
		replica = r.Host("db5")
	}
	fixturelab.PlaceDictionary(t, r.Host("db1"), leader)
	harness.InApp(t, r.Host("db1"), "CREATE TEXT SEARCH DICTIONARY shop (TEMPLATE = simple, STOPWORDS = shop)")
	harness.AwaitAnswer(t, replica, "app", "SELECT count(*) FROM pg_ts_dict WHERE dictname = 'shop'", "1")
	rule := []string{"OUTPUT", "-p", "tcp", "--dport", fixturelab.ExternalPort, "-j", "REJECT"}
	harness.Must(t, replica.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	args := []string{"-e", "to=milan", "-e", loseOutbox}
	r.Run(t, "region-switchover.yml", append(args, "-e", "consent=milan")...).Want(t, harness.ExitRefused).
		WantOutput(t, "shop.stop").WantOutput(t, "let "+replica.Name+" connect to the publisher")
	harness.Must(t, replica.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	fixturelab.PlaceDictionary(t, replica)

	r.Run(t, "region-switchover.yml", append(args, "-e", "{patroni: {lose_unlogged: []}}")...).
		Want(t, harness.ExitRefused).WantMentions(t, "public.carts", "lose_unlogged")
	plan := r.Run(t, "region-switchover.yml", append(args, "--check")...).Want(t, harness.ExitWouldChange).
		WantOutput(t, "public.carts").WantOutput(t, "lose their position").WantOutput(t, "feed in app").WantOutput(t,
		"statement_timeout")
	t.Log(plan.Stdout)
}

// switchOverWithSlot switches over while clients keep trying to write directly to each member of milan.
func switchOverWithSlot(t *testing.T, r *regionlab.Regions) {
	for _, h := range r.Sides["milan"].Databases() {
		loop := fmt.Sprintf(`while :; do yes 'INSERT INTO racing DEFAULT VALUES; SELECT pg_sleep(0.02);' |
  psql -Xq -h %s -U app app >/dev/null 2>&1; sleep 0.05; done`, h.Address)
		harness.Exec(t, h, "systemd-run", "--unit=racing", "--property=RuntimeMaxSec=10min",
			"--setenv=PGPASSWORD="+r.Clients.Password, "sh", "-c", loop)
	}
	w := r.Clients.Connect(t).WriteByPsql(t, "by_psql")
	done := r.Run(t, "region-switchover.yml", "-e", "to=milan", "-e", "consent=milan", "-e", loseOutbox).Want(t, 0)
	t.Log(harness.Tail(done.Stdout, 2500))
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "switchover to milan", regionlab.SwitchoverGap)
	for _, h := range r.Sides["milan"].Databases() {
		harness.Exec(t, h, "systemctl", "stop", "racing")
	}
	const inSlot = `SELECT count(*) > 0, count(*) FILTER (WHERE at < confirmed_flush_lsn)
FROM racing, pg_replication_slots WHERE slot_name = 'outbox'`
	if got := harness.InApp(t, r.Sides["milan"].Leader(t), inSlot); got != "t|0" {
		t.Errorf("whether rows were written, and how many before the slot began: %s", got)
	}
	harness.AwaitAnswer(t, r.Host("db1"), "postgres", "SELECT count(*) FROM pg_replication_slots WHERE database = 'app'",
		"0")
	r.CheckClientRouting(t)
	r.CheckFollows(t, "paris", "milan")
}

// resolveTwoPrimaries follows the advice of pgrun status while the link between the regions stays down.
func resolveTwoPrimaries(t *testing.T, r *regionlab.Regions) {
	heal := cutOffRegion(t, r, "paris")
	failover := []string{"-e", "to=milan", "-e", "consent=milan"}
	r.Run(t, "region-failover.yml", append(failover, "--check")...).Want(t, harness.ExitWouldChange).
		WantOutput(t, "public.carts").WantOutput(t, "logical slots are recreated").WantOutput(t, "feed in app")
	r.Run(t, "region-failover.yml", failover...).Want(t, 0)
	const slots = "SELECT slot_name FROM pg_replication_slots WHERE database = 'app'"
	if got := harness.SQL(t, r.Sides["milan"].Leader(t), slots); got != "outbox" {
		t.Errorf("milan has the logical slots %q", got)
	}
	heal.ssh()
	checkTwoPrimariesReported(t, r)
	r.Run(t, "region-failover.yml", "-e", "to=paris", "-e", "consent=paris").Want(t, harness.ExitRefused)
	r.Run(t, "region-failover.yml", failover...).Want(t, 0).WantOutput(t, "fenced this member")
	checkSingleWriter(t, r)
	r.CheckClientRouting(t)
	heal.link()
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, 0)
	r.Run(t, "status").Want(t, harness.ExitRefused).WantOutput(t, "After the failover of regions")
	r.Run(t, "site.yml", "-e", loseOutbox).Want(t, 0)
	r.CheckClientRouting(t)
	r.CheckFollows(t, "paris", "milan")
}

//go:build integration

package upgrades

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeBySize upgrades a cluster, rolls back, grows the data tenfold, and upgrades again. Under make bench
// the sizes are 1 and 10 GB, which needs 40 GB of disk, and the second write outage should not exceed the first.
func TestMajorUpgradeBySize(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "major-size", Hosts: strings.Fields("db1 db2 db3 lb1 lb2")}
	config.Stage = "former"
	u, tenth := deployFormerMajor(t, config, "reference"), 1_300 // rows, one per page
	if harness.IsBenchmarking() {
		tenth *= 100
	}
	u.AppSQL(t, u.Leader(t), "CREATE TABLE big (filler text); ALTER TABLE big ALTER filler SET STORAGE PLAIN")
	small := measureGap(t, u, tenth, 1)
	u.SetVersion(t, u.From)
	harness.Run(t, u.Args("major-upgrade-undo.yml")...).Want(t, 0)
	const noise = 2 * time.Second
	harness.CheckGap(t, "the gap with ten times the data", measureGap(t, u, tenth, 9), small+noise)
}

// measureGap adds rows, upgrades, and returns how long a client could not write.
func measureGap(t *testing.T, u *upgradelab.Upgrade, rows, times int) time.Duration {
	u.AwaitMembers(t, 5*time.Minute)
	for range times {
		u.AppSQL(t, u.Leader(t), fmt.Sprintf("INSERT INTO big SELECT repeat('x', 4100) FROM generate_series(1, %d)", rows))
	}
	count := "SELECT count(*), pg_size_pretty(pg_database_size('app')) FROM big"
	before := u.AppSQL(t, u.Leader(t), count)
	u.AwaitMembers(t, 5*time.Minute)
	u.SetVersion(t, u.To)
	w := writeThroughPoolers(t, u, fmt.Sprint("sized_", times))
	r := u.Run(t).Want(t, 0)
	u.LogGap(t, r)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade with rows and size "+before, upgradelab.MaxGap)
	checkClientHeld(t, w, r)
	if rows, _, _ := strings.Cut(before, "|"); !strings.HasPrefix(u.AppSQL(t, u.Leader(t), count), rows+"|") {
		t.Errorf("the table no longer has its %s rows", rows)
	}
	return w.Ledger.Longest().Length()
}

// TestMajorUpgradeOfManyTables upgrades 200 tables, rolls back, adds ten databases, and upgrades again. Under make
// bench the added databases have 10,000 tables in total.
func TestMajorUpgradeOfManyTables(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "major-many", Hosts: strings.Fields("db1 db2 db3 lb1 lb2")}
	config.Stage = "former"
	u, each := deployFormerMajor(t, config, "reference"), 20
	if harness.IsBenchmarking() {
		each = 1000
	}
	gap, _ := timeUpgrade(t, u, "few")
	harness.CheckGap(t, "the gap with 200 tables", gap, 15*time.Second)
	u.SetVersion(t, u.From)
	harness.Run(t, u.Args("major-upgrade-undo.yml")...).Want(t, 0)

	u.AppSQL(t, u.Leader(t), fmt.Sprintf(`CREATE DATABASE many;
\connect many
SET synchronous_commit = off;
SELECT format('CREATE TABLE t%%s (n int PRIMARY KEY); INSERT INTO t%%1$s VALUES (1)', n)
  FROM generate_series(1, %d) n \gexec
\connect app
SELECT format('CREATE DATABASE many%%s TEMPLATE many STRATEGY file_copy', n) FROM generate_series(2, 10) n \gexec
`, each))
	u.AwaitMembers(t, 5*time.Minute)
	bare := timeBareUpgrade(t, u)
	gap, predicted := timeUpgrade(t, u, "many")
	t.Logf("measured: %d tables in 10 databases: gap %s, predicted %s, bare pg_upgrade %s", 10*each, gap, predicted, bare)
	harness.CheckGap(t, "the gap with many tables", gap, bare*13/10+10*time.Second)
	harness.LogIfSlow(t, "the error of the prediction", (gap - predicted).Abs(), gap*3/10)
}

// timeUpgrade returns how long a client could not write, and what the rehearsal predicted.
func timeUpgrade(t *testing.T, u *upgradelab.Upgrade, table string) (gap, predicted time.Duration) {
	u.SetVersion(t, u.To)
	w := u.StartWriting(t, table)
	// With 10,000 tables, the rehearsal and ANALYZE exceed the usual timeout of a run.
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Minute)
	defer cancel()
	r := harness.Start(ctx, t, u.Args("major-upgrade.yml", "--output", "json")...).Wait(t).Want(t, 0)
	u.LogGap(t, r)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade with "+table+" tables", 10*time.Minute)
	if strings.Contains(r.Stdout, "reinitialized") {
		t.Error("the replica has not linked its files")
	}
	for _, e := range r.Events {
		predicted += time.Duration(e.Figures["predicted_ms"]) * time.Millisecond
	}
	return w.Ledger.Longest().Length(), predicted
}

// timeBareUpgrade times a plain pg_upgrade --link on a copy of the leader's data, with as many jobs as pgrun uses.
func timeBareUpgrade(t *testing.T, u *upgradelab.Upgrade) time.Duration {
	leader := u.Leader(t)
	locale := u.AppSQL(t, leader, "SELECT datcollate FROM pg_database WHERE datname = 'template0'")
	password := strings.TrimSpace(string(harness.ReadFile(t, u.Dir+"/secrets/replication")))
	shell := func(script string) {
		harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "sh", "-ec",
			`old=/usr/lib/postgresql/$0/bin new=/usr/lib/postgresql/$1/bin; mkdir -p ~/bare; cd ~/bare; `+script,
			u.From, u.To, locale, password)
	}
	shell(`PGPASSWORD=$3 $old/pg_basebackup -U replicator -D old -c fast --no-sync -T /srv/fast/app=$PWD/space
: >old/postgresql.conf; : >old/postgresql.auto.conf
echo 'local all all peer' >old/pg_hba.conf
$old/pg_ctl start -s -t 600 -D old -l log -o "-p 5441 -k $PWD -h ''"; $old/pg_ctl stop -s -t 600 -D old
$new/initdb --data-checksums --encoding=UTF8 --locale=$2 new; sync`)
	began := time.Now()
	shell(`$new/pg_upgrade --link --jobs=$(nproc) -b $old -d old -D new`)
	took := time.Since(began)
	shell(`rm -rf ~/bare; sync`)
	return took
}

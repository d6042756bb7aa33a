//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeBySize upgrades a cluster, goes back, lets it grow tenfold, and upgrades it again. In make bench
// the sizes are 1 and 10 GB, which need 40 GB of disk, and the second gap may not be longer than the first.
func TestMajorUpgradeBySize(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "major-size", Ready: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2")}
	u, tenth := formerMajor(t, config, "reference"), 1_300 // rows, each on a page of its own
	if benchmarking() {
		tenth *= 100
	}
	u.app(t, u.leader(t), "CREATE TABLE big (filler text); ALTER TABLE big ALTER filler SET STORAGE PLAIN")
	small := u.gapWith(t, tenth, 1)
	u.wants(t, u.from)
	pgrun(t, u.args("major-upgrade-undo.yml")...).want(t, 0)
	const noise = 2 * time.Second
	budget(t, "the gap with ten times the data", u.gapWith(t, tenth, 9), small+noise)
}

// gapWith adds rows, upgrades, and returns how long a client could not write.
func (u *upgrading) gapWith(t *testing.T, rows, times int) time.Duration {
	u.whole(t, 5*time.Minute)
	for range times {
		u.app(t, u.leader(t), fmt.Sprintf("INSERT INTO big SELECT repeat('x', 4100) FROM generate_series(1, %d)", rows))
	}
	count := "SELECT count(*), pg_size_pretty(pg_database_size('app')) FROM big"
	before := u.app(t, u.leader(t), count)
	u.whole(t, 5*time.Minute)
	u.wants(t, u.to)
	w := u.pooled(t, fmt.Sprint("sized_", times))
	r := u.run(t).want(t, 0)
	u.logGap(t, r)
	w.flows(t, time.Minute)
	w.end(t, "major upgrade with rows and size "+before, upgradeGap)
	w.wasHeld(t, r)
	if rows, _, _ := strings.Cut(before, "|"); !strings.HasPrefix(u.app(t, u.leader(t), count), rows+"|") {
		t.Errorf("it had %s rows", rows)
	}
	return w.Ledger.Longest().Length()
}

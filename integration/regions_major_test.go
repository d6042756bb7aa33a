//go:build integration

package integration

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsMajorUpgrade upgrades the source, copies the standby anew, and has that take backups again.
func TestRegionsMajorUpgrade(t *testing.T) {
	t.Parallel()
	r := twoRegions(t, lab.Config{Name: "regions-major", Ready: true}, "db1 backup1", "db4 backup2")
	from, err := r.OfferFormerPostgres(t.Context())
	must(t, err)
	(&upgrading{cluster: r.cluster, from: from, to: r.Postgres()}).wants(t, from)
	r.site(t).want(t, 0)
	inApp(t, r.Host("db1"), "CREATE TABLE kept AS SELECT 1 AS n")
	r.run(t, "region-switchover.yml", "-e", "to=milan").want(t, 0) // so both have backups of the old version

	(&upgrading{cluster: r.cluster, from: from, to: r.Postgres()}).wants(t, r.Postgres())
	r.run(t, "major-upgrade.yml", "-l", "paris", "-e", "rehearse=true").want(t, gateRefused).
		says(t, "paris is a standby cluster")
	r.run(t, "major-upgrade.yml", "-l", "milan", "--check").want(t, wouldChange).says(t, "paris stays on the old version")
	r.run(t, "major-upgrade.yml", "-l", "milan", "-e", "consent=milan").want(t, 0)
	answersSoon(t, r.Host("db1"), "app", "TABLE kept", "1")
	r.run(t, "region-rejoin.yml", "-e", "consent=paris").want(t, 0)
	r.follows(t, "paris", "milan")
	r.run(t, "region-switchover.yml", "-e", "to=paris").want(t, 0).says(t, "full backup")
	if got := inApp(t, r.Host("db1"), "SELECT n, version() FROM kept"); !strings.HasPrefix(got,
		"1|PostgreSQL "+r.Postgres()) {
		t.Errorf("the row and the version: %s", got)
	}
	r.follows(t, "milan", "paris")
}

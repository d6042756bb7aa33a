//go:build integration

package regions

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsMajorUpgrade upgrades the source, reinitializes the standby cluster, and checks that it can take backups
// again.
func TestRegionsMajorUpgrade(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions-major", Extras: lab.Extras{Stage: "former"}},
		"db1 backup1", "db4 backup2")
	from, err := r.OfferFormerPostgres(t.Context())
	harness.Must(t, err)
	(&upgradelab.Upgrade{Cluster: r.Cluster, From: from, To: r.Postgres()}).SetVersion(t, from)
	r.Site(t).Want(t, 0)
	harness.InApp(t, r.Host("db1"), "CREATE TABLE kept AS SELECT 1 AS n")
	r.Run(t, "region-switchover.yml", "-e", "to=milan").Want(t, 0) // so both have backups of the old version

	(&upgradelab.Upgrade{Cluster: r.Cluster, From: from, To: r.Postgres()}).SetVersion(t, r.Postgres())
	r.Run(t, "major-upgrade.yml", "-l", "paris", "-e", "rehearse=true").Want(t, harness.ExitRefused).
		WantOutput(t, "paris is a standby cluster")
	r.Run(t, "major-upgrade.yml", "-l", "milan", "--check").Want(t, harness.ExitWouldChange).WantOutput(t,
		"paris stays on the old version")
	r.Run(t, "major-upgrade.yml", "-l", "milan", "-e", "consent=milan").Want(t, 0)
	harness.AwaitAnswer(t, r.Host("db1"), "app", "TABLE kept", "1")
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, 0)
	r.CheckFollows(t, "paris", "milan")
	r.Run(t, "region-switchover.yml", "-e", "to=paris").Want(t, 0).WantOutput(t, "full backup")
	if got := harness.InApp(t, r.Host("db1"), "SELECT n, version() FROM kept"); !strings.HasPrefix(got,
		"1|PostgreSQL "+r.Postgres()) {
		t.Errorf("the row and the version: %s", got)
	}
	r.CheckFollows(t, "milan", "paris")
}

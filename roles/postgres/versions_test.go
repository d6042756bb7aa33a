package postgres_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func TestRADIUSEndsWithVersion18(t *testing.T) {
	for version, isRefused := range map[string]bool{"18": false, "19": true} {
		c := oneHostCluster("hba: [{address: 127.0.0.1, method: radius, " +
			"options: {radiusservers: a, radiussecrets: !env RADIUS}}]")
		c.Hosts[0].Sections["cluster"] = "postgres_version: " + version
		got := strings.Join(c.Validate(t, "db1", "postgres").Lines(), "\n")
		if strings.Contains(got, "problem: hba[0].method: PostgreSQL 19 has removed") != isRefused {
			t.Errorf("%s: %q", version, got)
		}
	}
}

func TestRoomForLocksStaysInVersion19(t *testing.T) {
	for _, c := range []struct {
		major int
		role  postgres.Role
		want  string
	}{
		{18, postgres.Role{}, "128"},
		{19, postgres.Role{}, "256"},
		{19, postgres.Role{Parameters: map[string]any{"Max_Locks_Per_Transaction": 100}}, "100"},
	} {
		sections := map[string]runner.Role{cluster.Name: &cluster.Role{PostgresVersion: c.major}}
		set, _ := c.role.Adapt(sections).(*postgres.Role).Settings()
		if got := set["max_locks_per_transaction"]; got != c.want {
			t.Errorf("%d with %v: %s, want %s", c.major, c.role.Parameters, got, c.want)
		}
	}
}

func TestVersionOfAPrerelease(t *testing.T) {
	for _, version := range []string{"19~rc1-1", "19~beta3-1.pgdg24.04+1", "19.0-1"} {
		if got, err := pgserver.VersionNumber(version); got != 190000 {
			t.Errorf("%s: %d, %v", version, got, err)
		}
	}
}

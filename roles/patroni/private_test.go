package patroni

import (
	"maps"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestSettingsThatMayHoldSecretsStayOutOfEtcd(t *testing.T) {
	pg := &postgres.Role{Parameters: map[string]any{
		"app.jwt_secret": "s", "app.region": "west", "archive_command": "push --key k %p",
		"max_connections": 300, "wal_level": "logical", "pgaudit.log": "ddl", "password_encryption": "scram-sha-256",
	}}
	want := []string{"app.jwt_secret", "app.region", "archive_command"}
	if got := slices.Sorted(maps.Keys(listPrivateSettings(pg))); !slices.Equal(got, want) {
		t.Errorf("private: %q, want %q", got, want)
	}
	role, _ := New().(*Role)
	wanted := settings.Wanted{Settings: role.dynamicConfig(pg), Private: want}
	server, _ := wanted.Settings["postgresql"].(settings.Map)
	shared, _ := server["parameters"].(settings.Map)
	_, has := shared["app.jwt_secret"]
	if has || shared["archive_command"] != "/bin/true" || shared["wal_level"] != "logical" {
		t.Errorf("etcd gets %v", shared)
	}

	// A former release has written the secret. It stays until every member has its own.
	live := map[string]any{"postgresql": map[string]any{"parameters": map[string]any{"app.jwt_secret": "s"}}}
	for _, wanted.LeavesPrivate = range []bool{true, false} {
		isRemoved := slices.Contains(wanted.Differences(live), "postgresql.parameters.app.jwt_secret")
		if isRemoved == wanted.LeavesPrivate {
			t.Errorf("with LeavesPrivate %t, it is removed: %t", wanted.LeavesPrivate, isRemoved)
		}
	}
}

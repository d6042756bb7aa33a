package adopt

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/playbooks"
)

func TestImportLeavesTheVendorOut(t *testing.T) {
	s := Source{
		whyImport: "it is managed", target: 17, addresses: []netip.Addr{netip.MustParseAddr("10.9.0.5")},
		extensions: []string{"aws_s3", "pg_cron"}, cronDatabase: "shop",
		Settings: []setting{
			{Name: preloads, Value: "rdsutils,pg_cron"},
			{Name: "rds.force_ssl", Value: "on", Set: true},
			{Name: "vendor.cache", Category: "Customized Options", Type: "bool", Value: "on", Set: true},
		},
		Roles: []role{
			{Name: "mover", Limit: -1, MemberOf: []string{"pg_monitor", "postgres", "rds_superuser"}},
			{Name: "../a", Limit: -1, NoInherit: true, MemberOf: []string{"mover"}},
			{Name: "rdsadmin", Superuser: true}, {Name: "postgres", Limit: -1, MemberOf: []string{"rdsadmin"}},
			{Name: "rds_superuser", Limit: -1, CreateRole: true}, {Name: "replication", Limit: -1},
		},
		Databases:   []database{{Name: "shop", Owner: "rds_superuser"}},
		Tablespaces: []tablespace{{Name: "rds_temp_tablespace"}},
	}
	s.address.login.User = "mover"
	s.classifyRoles()
	example, err := playbooks.Example("bare-minimum")
	if err != nil {
		t.Fatal(err)
	}
	text, err := s.Fill(example)
	if err != nil {
		t.Fatal(err)
	}
	for part, isWanted := range map[string]bool{
		"networks: [10.0.0.0/24, 10.9.0.5/32]": true, "cron.database_name: shop": true, "wal_level: logical": true,
		"libraries: pg_cron,pg_stat_statements": true, "name: shop, owner: rds_superuser": true,
		"!file secrets/role_mover, member_of: [pg_monitor, source_postgres, rds_superuser]}": true,
		"{name: rds_superuser, nologin: true, createrole: true}":                             true,

		"secrets/role_source_postgres}": true,
		"secrets/role_replication}":     true, "!file secrets/role_..%2Fa}": true,
		`max_logical_replication_workers: "5"`: true, `max_replication_slots: "10"`: true, `max_wal_senders: "10"`: true,
		"rdsadmin": false, "rds.force": false, "rds_temp": false, "aws": false, "vendor": false,
	} {
		if strings.Contains(string(text), part) != isWanted {
			t.Errorf("%q: want %v in\n%s", part, isWanted, text)
		}
	}
}

func TestSettingsFollowVersion19(t *testing.T) {
	for _, c := range []struct {
		from, to                int
		locks, want, wantEscape string
	}{{17, 18, "200", "200", "off"}, {17, 19, "200", "400", ""}, {19, 19, "300", "300", ""}, {19, 19, "128", "256", ""}} {
		s := Source{Version: c.from * 10000, target: c.to, Settings: []setting{
			{Name: "max_locks_per_transaction", Running: c.locks},
			{Name: "escape_string_warning", Category: "Version and Platform", Type: "bool", Value: "off", Set: true},
		}}
		s.adaptSettings()
		got, _ := s.copiedParameters()
		if got["max_locks_per_transaction"] != c.want || got["escape_string_warning"] != c.wantEscape {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestOnlySchemasWithoutTheUsersTablesAreExcluded(t *testing.T) {
	s := Source{vendorRoles: []string{"supabase_admin", "supabase_auth_admin", "azure_pg_admin"},
		schemaOwners: []schemaOwner{{"realtime", "supabase_admin"}, {"public", "supabase_admin"}, {"mixed", "app"},
			{"mixed", "supabase_admin"}, {"auth", "supabase_auth_admin"}, {"shop", "azure_pg_admin"}}}
	if got := strings.Join(s.listExcludedSchemas(), ","); got != "realtime" {
		t.Errorf("got %s", got)
	}
}

func TestImportURIKeepsWhatWasDemanded(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for given, want := range map[string]string{
		"options=endpoint%3Dx":                   "",
		"channel_binding=require":                "?sslmode=require&channel_binding=require",
		"sslrootcert=system":                     "?sslmode=verify-full&sslrootcert=system",
		"sslmode=require&sslrootcert=source.sql": "?sslmode=require&sslrootcert=CA_FILE_ON_THE_MEMBERS",
	} {
		address, err := Parse("postgres://db/shop?" + given)
		if got := address.formatImportURI("a"); got != "postgresql://a@db:5432/shop"+want {
			t.Errorf("%s: got %s, %v", given, got, err)
		}
	}
}

func TestAnImportKnowsEachRoleThatTheClusterCreates(t *testing.T) {
	for _, name := range append(ownRoles(), superuser) {
		if !importer.IsOwnRole(name) {
			t.Errorf("an import would let the source change %s", name)
		}
	}
}

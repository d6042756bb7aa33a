package postgres

import (
	"strings"
	"testing"
)

func TestListsAreWrittenAsPostgreSQLReadsThem(t *testing.T) {
	set, _ := section(t, `parameters:
  shared_preload_libraries: [pg_stat_statements, pg_cron]
  search_path: [$user, Shop, '"a,b"', public]
  DateStyle: [ISO, MDY]
  pgaudit.log: [ddl, write]
  local_preload_libraries: []`).Settings()
	for name, want := range map[string]string{
		"shared_preload_libraries": "pg_stat_statements,pg_cron",
		"search_path":              `"$user","Shop","a,b",public`,
		"datestyle":                "ISO,MDY",
		"pgaudit.log":              "ddl,write",
		"local_preload_libraries":  "",
	} {
		if got, ok := set[name]; !ok || got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	role := &Role{Parameters: map[string]any{"Work_Mem": "64MB", "jit": false, "max_connections": 300, "wal_compression": nil}}
	set, removed := role.Settings()
	for name, want := range map[string]string{"work_mem": "64MB", "jit": "off", "max_connections": "300", "wal_log_hints": "on"} {
		if set[name] != want {
			t.Errorf("%s is %q, want %q", name, set[name], want)
		}
	}
	if _, is := set["wal_compression"]; is || len(removed) != 1 || removed[0] != "wal_compression" {
		t.Errorf("wal_compression is still set; removed: %v", removed)
	}
}

func TestElementsOfAList(t *testing.T) {
	for value, want := range map[string]string{
		`"$user", public`: "$user|public", `a,b , c`: "a|b|c", `"old, public"`: "old, public", `"a""b", c`: `a"b|c`, `"$user" , app`: "$user|app", `"a" `: "a", "": "",
	} {
		if got := strings.Join(elements("search_path", value), "|"); got != want {
			t.Errorf("%s: %s, want %s", value, got, want)
		}
	}
}

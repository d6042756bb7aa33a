package postgres

import "testing"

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

func TestAListOfARoleIsSetByElements(t *testing.T) {
	settings := section(t, "roles: [{name: app, settings: {search_path: [$user, public]}}]").scopes()[0]
	if _, values := settings.plan(nil); values["v0_0"] != "$user" || values["v0_1"] != "public" {
		t.Errorf("%q", values)
	}
	if text, _ := settings.plan(map[string]string{"search_path": `"$user", public`}); text != "" {
		t.Errorf("a second run: %s", text)
	}
}

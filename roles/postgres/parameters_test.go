package postgres

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestListsAreWrittenAsPostgreSQLReadsThem(t *testing.T) {
	set, _ := parseSection(t, `parameters:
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
	role := &Role{Parameters: map[string]any{"Work_Mem": "64MB", "jit": false, "max_connections": 300,
		"wal_compression": nil}}
	set, removed := role.Settings()
	for name, want := range map[string]string{"work_mem": "64MB", "jit": "off", "max_connections": "300",
		"wal_log_hints": "on"} {
		if set[name] != want {
			t.Errorf("%s is %q, want %q", name, set[name], want)
		}
	}
	if _, is := set["wal_compression"]; is || len(removed) != 1 || removed[0] != "wal_compression" {
		t.Errorf("wal_compression is still set; removed: %v", removed)
	}
}

const gigabyte = 1 << 30

func TestMachine(t *testing.T) {
	h := fake.New()
	h.PutDir("/data", modules.Attributes{})
	asked := ""
	h.Answer(func(c modules.Command) (string, error) {
		asked = c.Argv[len(c.Argv)-1]
		return "   1B-blocks\n270000000000\n", nil
	}, "df")
	o := &runner.Observer{Reader: h, Facts: runner.Facts{CPUs: 4, Memory: 24 * gigabyte}}
	m, err := (&Role{}).Machine(t.Context(), o, "/data/17/main")
	if err != nil || m != (Machine{CPUs: 4, Memory: 24 * gigabyte, Disk: 270000000000}) || asked != "/data" {
		t.Errorf("%+v, %v, asked for %s", m, err, asked)
	}
	h.PutLink("/data/17/main/pg_wal", "/wal") // its disk is what WAL can fill
	if _, err = (&Role{}).Machine(t.Context(), o, "/data/17/main"); err != nil || asked != "/data/17/main/pg_wal" {
		t.Errorf("%v, asked for %s", err, asked)
	}
	o.Facts.Container = true
	if m, err = (&Role{}).Machine(t.Context(), o, "/data/17/main"); err != nil || m.Memory != 2*gigabyte ||
		m.Disk != 20*gigabyte {
		t.Errorf("in a container: %+v, %v", m, err)
	}
}

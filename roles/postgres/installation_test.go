package postgres_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func TestWantedInstallation(t *testing.T) {
	in := oneHostCluster("{data_dir: /data, wal_dir: /wal, port: 5433, packages: [postgresql-16-cron]}")
	in.Hosts[0].Sections["cluster"] = "postgres_version: 16"
	view, _ := in.View(t, "db1", "postgres")
	got := postgres.Wanted(view)
	want := postgres.Server{
		Bin: "/usr/lib/postgresql/16/bin", Data: "/data/16/orders", Socket: "/var/run/postgresql", Port: 5433, Major: 16,
	}
	if got.Server() != want || got.WAL != "/wal/16/orders" {
		t.Errorf("%+v", got)
	}
	if !slices.Equal(got.Packages, []string{"postgresql-16", "postgresql-client-16", "postgresql-16-cron"}) {
		t.Errorf("%q", got.Packages)
	}
}

func TestRunningInstallationIsTheOneWithData(t *testing.T) {
	const of16, of17 = "postgresql-16 postgresql-client-16", "postgresql-17 postgresql-client-17 postgresql-17-cron"
	for name, c := range map[string]struct {
		data     []string
		major    int
		packages string
		refused  bool
	}{
		"a new host":      {},
		"as wanted":       {[]string{"17/orders"}, 17, of17, false},
		"an older one":    {[]string{"16/orders"}, 16, of16, true},
		"a newer one":     {[]string{"18/orders"}, 18, "postgresql-18 postgresql-client-18", true},
		"two others":      {[]string{"16/orders", "18/orders"}, 16, of16, true},
		"old data beside": {[]string{"16/orders", "17/orders"}, 17, of17, false},
		"another cluster": {data: []string{"16/main"}},
	} {
		h, in := bareHost(), oneHostCluster("packages: [postgresql-17-cron]")
		for _, dir := range c.data {
			h.Put("/var/lib/postgresql/"+dir+"/global/pg_control", "")
		}
		target, _ := in.Target(t, "db1", "postgres", h, true)
		got, err := postgres.Running(t.Context(), target.Observer)
		if err != nil || got.Major != c.major || strings.Join(got.Packages, " ") != c.packages {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		if c.major != 0 && got.Bin != fmt.Sprintf("/usr/lib/postgresql/%d/bin", c.major) {
			t.Errorf("%s: the programs are in %s", name, got.Bin)
		}
		_, err = in.Role(t, "db1", "postgres").(*postgres.Role).Installation(t.Context(), target.Observer)
		if runner.IsRefused(err) != c.refused || c.refused && !strings.Contains(err.Error(), got.Data) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package postgres_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func oneHostCluster(section string) roletest.Cluster {
	return roletest.Cluster{
		Name: "orders",
		Registry: runner.Registry{
			{Name: "cluster", New: cluster.New},
			{Name: "pki", New: pki.New},
			{Name: "postgres", New: postgres.New, Reads: []string{"cluster", "pki"}},
		},
		Hosts: []roletest.Host{{
			Name: "db1", Address: "10.0.0.11", Groups: []string{"postgres"}, Sections: map[string]string{"postgres": section},
		}},
	}
}

func bareHost() *fake.Host {
	m := fake.New()
	m.Offer(
		fake.Package{Name: "postgresql-17", Version: "17.11-0+deb13u1", Users: []string{"postgres"}, Files: map[string]string{
			"/usr/lib/postgresql/17/lib/pg_stat_statements.so": "", "/usr/lib/postgresql/17/lib/auto_explain.so": "",
		}},
		fake.Package{Name: "postgresql-client-17", Version: "17.11-0+deb13u1"},
	)
	return m
}

// Files created under an unmounted mount point would fill the system disk, and be hidden once the disk is mounted.
func TestUnmountedDataIsRefused(t *testing.T) {
	for _, c := range []struct {
		name, unit, automount, state string
		refused                      bool
	}{
		{"mounted", "data.mount", "", "active", false},
		{"not mounted", "data.mount", "", "inactive", true},
		{"mount failed", `data-pg\x2d1.mount`, "", "failed", true},
		{"the folder itself", `data-pg\x2d1-17-orders.mount`, "", "inactive", true},
		{"mounted when it is used", "data.mount", "data.automount", "inactive", false},
		{"another folder", "database.mount", "", "inactive", false},
		{"of a unit file", "data.mount", "", "inactive", true},
		{"of fstab", "data.mount", "", "inactive", true},
		{"once mounted by hand", "data.mount", "", "inactive", false},
	} {
		m := bareHost()
		fragment, source := mountUnitPaths(c.name)
		m.SetUnit(modules.Unit{Name: c.unit, ActiveState: c.state, FragmentPath: fragment, SourcePath: source})
		if c.automount != "" {
			m.SetUnit(modules.Unit{Name: c.automount, ActiveState: "active"})
		}
		_, err := oneHostCluster("data_dir: /data/pg-1").Apply(t, "db1", "postgres", m, false)
		if runner.IsRefused(err) != c.refused || c.refused && !strings.Contains(err.Error(), "not mounted") || !c.refused && err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if named := cmp.Or(source, fragment); c.refused && !strings.Contains(err.Error(), named) {
			t.Errorf("%s: it does not name %s: %v", c.name, named, err)
		}
		if log := m.Log(); c.refused && log != "" {
			t.Errorf("%s: something was changed:\n%s", c.name, log)
		}
	}
}

// mountUnitPaths returns the fragment path and source path that systemd reports for a mount unit.
func mountUnitPaths(of string) (fragment, source string) {
	switch of {
	case "of a unit file":
		return "/etc/systemd/system/data.mount", ""
	case "once mounted by hand":
		return "", "/proc/self/mountinfo"
	}
	return "/run/systemd/generator/data.mount", "/etc/fstab"
}

// Without its library, PostgreSQL fails to start on each host at the next restart.
func TestMissingLibrariesAreRefused(t *testing.T) {
	for _, c := range []struct{ libraries, missing string }{
		{"pg_stat_statements, \"auto_explain\"", ""},
		{"$libdir/auto_explain", ""},
		{"/usr/lib/postgresql/17/lib/auto_explain.so", ""},
		{"", ""},
		{"pg_stat_statements,pgaudit", "pgaudit"},
	} {
		m := bareHost()
		cluster := oneHostCluster("parameters: {shared_preload_libraries: '" + strings.ReplaceAll(c.libraries, "'", "''") +
			"'}")
		if steps, err := cluster.Apply(t, "db1", "postgres", m, true); err != nil {
			t.Errorf("check mode, %s: %v\n%s", c.libraries, err, steps)
		}
		_, err := cluster.Apply(t, "db1", "postgres", m, false)
		if runner.IsRefused(err) != (c.missing != "") || c.missing != "" && !strings.Contains(err.Error(), c.missing) {
			t.Errorf("%s: %v", c.libraries, err)
		}
	}
}

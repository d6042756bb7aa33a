package hardening_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func newCluster(role, section string) roletest.Cluster {
	sections := map[string]string{"cluster": "hardening: cis"}
	sections[role] = section
	return roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres", "poolers"}, Sections: sections},
	}}
}

func TestOwnSettingsWin(t *testing.T) {
	const libraries = "shared_preload_libraries"
	for _, c := range []struct{ role, section, name, want string }{
		{"postgres", "", "log_statement", "ddl"},
		{"postgres", "", "unix_socket_permissions", "0770"},
		{"postgres", "", "log_file_mode", "0600"},
		{"postgres", "", libraries, "pg_stat_statements,pgaudit,passwordcheck,auth_delay"},
		{"cluster", "hardening: none", libraries, "pg_stat_statements"},
		{"cluster", "", "unix_socket_permissions", ""},
		{"postgres", "parameters: {LOG_Statement: all}", "log_statement", "all"},
		{"postgres", "parameters: {log_statement: null}", "log_statement", ""},
		{"postgres", `parameters: {log_file_mode: "0644"}`, "log_file_mode", "0644"},
		{"postgres", "parameters: {ssl_max_protocol_version: TLSv1.2}", "ssl_min_protocol_version", ""},
		{"postgres", "parameters: {" + libraries + ": [citus, pgaudit]}", libraries,
			"citus,pgaudit,passwordcheck,auth_delay"},
		{"postgres", "parameters: {" + libraries + ": []}", libraries, "pgaudit,passwordcheck,auth_delay"},
		{"postgres", "parameters: {" + libraries + ": null}", libraries, ""},
		{"postgres", "hba: [{type: local, method: peer}]", "unix_socket_permissions", ""},
		{"logging", "forward: logs", "log_file_mode", "0640"},
	} {
		v, _ := newCluster(c.role, c.section).View(t, "db1", "patroni")
		set, _ := runner.Section[*postgres.Role](v).Settings()
		if maps.Copy(set, hardening.Settings(v)); set[c.name] != c.want {
			t.Errorf("%s: %s = %q, want %q", c.section, c.name, set[c.name], c.want)
		}
	}
}

func TestPasswordsThatWouldFailTheBootstrap(t *testing.T) {
	for password, want := range map[string]int{"abc1def": 0, "abc-def": 0, "abcDEF": 1, "123456": 1, "my-postgres-1": 1} {
		v, problems := newCluster("postgres", "").View(t, "db1", "patroni")
		if hardening.ValidatePassword(v, "key", "postgres", password); len(problems.Lines()) != want {
			t.Errorf("%s: %q", password, problems.Lines())
		}
	}
}

func TestPoolerIsNotLockedOutWithoutACLs(t *testing.T) {
	h := fake.New()
	h.Put("/etc/profile.d/other.sh", "")
	h.AddUser("pgbouncer", 900, "/nonexistent", "/usr/sbin/nologin")
	h.Say("", "systemd-tmpfiles")
	h.Say("drwxrwsr-x 2 postgres postgres", "ls")
	target, _ := newCluster("postgres", "").Target(t, "db1", "patroni", h, false)
	err := hardening.Ensure(t.Context(), target)
	if err == nil {
		t.Fatal("the socket would be closed")
	}
	if !strings.Contains(err.Error(), "does not support ACLs") || h.Content(hardening.ACLPath) != "" {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

func TestACLOutlastsHardeningWhileTheSocketIsClosed(t *testing.T) {
	for section, isKept := range map[string]bool{"": false, `parameters: {unix_socket_permissions: "0770"}`: true} {
		c, h := newCluster("postgres", section), fake.New()
		c.Hosts[0].Sections["cluster"] = ""
		h.Put(hardening.ProfilePath, hardening.Profile)
		h.Put(hardening.ACLPath, "former")
		h.AddUser("pgbouncer", 900, "/nonexistent", "/usr/sbin/nologin")
		h.Say("", "systemd-tmpfiles")
		h.Say("drwxrwsr-x+ 2 postgres postgres", "ls")
		target, _ := c.Target(t, "db1", "patroni", h, false)
		if err := hardening.Ensure(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		if (h.Content(hardening.ACLPath) != "") != isKept || h.Content(hardening.ProfilePath) != "" {
			t.Errorf("%q:\n%s", section, h.Log())
		}
	}
}

package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/postgres"
)

func TestValidate(t *testing.T) {
	for _, c := range []struct{ name, section, want string }{
		{"defaults", "", ""},
		{"a list", "parameters: {search_path: [a, b]}", ""},
		{"no list", "parameters: {work_mem: [1MB, 2MB]}", "problem: parameters.work_mem: a setting is one value"},
		{"a hole", "parameters: {search_path: [a, null]}", "problem: parameters.search_path: the list has an empty"},
		{"a delay for all", "parameters: {recovery_min_apply_delay: 1h}", "problem: parameters.recovery_min_apply_delay:"},
		{"no delay", "parameters: {recovery_min_apply_delay: 0}", ""},
		{"pg_cron", "parameters: {shared_preload_libraries: pg_cron}", "warning: parameters.shared_preload_libraries: pg_"},
		{"pg_cron's recipe", "parameters: {shared_preload_libraries: [pg_cron], cron.use_background_workers: on}", ""},
		{"the database where pgrun asks", "databases: [{name: postgres, owner: app}]",
			"problem: databases[0].owner: the database postgres must be owned by postgres"},
		{"extensions", "{extensions: [pg_trgm, {name: xml2, schema: extensions}], databases: [{name: postgres, extensions: [{name: cube}]}]}", ""},
		{"schema of an extension", "extensions: [{name: xml2, schema: \"a\\nb\"}]", "problem: extensions[0].schema:"},
		{"state", "roles: [{name: a, state: gone}]", "problem: roles[0].state: \"gone\" is not a state"},
		{"a database that goes", "databases: [{name: a, state: absent, drop_data: a}]", ""},
		{"another database's name", "databases: [{name: a, state: absent, drop_data: b}]", "problem: databases[0].drop_data: \"b\" is not the name"},
		{"nothing to drop", "databases: [{name: a, drop_data: a}]", "problem: databases[0].drop_data: has no effect"},
		{"the database postgres goes", "databases: [{name: postgres, state: absent}]",
			"problem: databases[0]: the database postgres cannot be dropped"},
		{"an owner that goes", "{roles: [{name: a, state: absent}], databases: [{name: d, owner: a}]}",
			"problem: databases[0].owner: the role a has state: absent"},
		{"a group that goes", "roles: [{name: a, state: absent}, {name: b, member_of: [a]}]",
			"problem: roles[1].member_of: the role a has state: absent"},
		{"end of a password", "roles: [{name: a, valid_until: 2026-12-31}, {name: b, valid_until: '2026-12-31T18:00:00+01:00'}, {name: c, valid_until: infinity}]", ""},
		{"no end of a password", "roles: [{name: a, valid_until: tomorrow}]", "problem: roles[0].valid_until: \"tomorrow\" is not a time"},
		{"settings", "{roles: [{name: a, settings: {work_mem: 64MB, jit: off}, settings_in: {d: {app.tenant: x}}}], databases: [{name: d, settings: {}}]}", ""},
		{"setting that is another role", "roles: [{name: a, settings: {role: postgres}}]", "problem: roles[0].settings.role: would run every session"},
		{"a member that acts as its group", "roles: [{name: g}, {name: a, member_of: [g], settings: {role: g}}]", ""},
		{"in one database",
			"{roles: [{name: web, member_of: [g], settings_in: {d: {role: g}}}], databases: [{name: d}]}", ""},
		{"a role for a database", "databases: [{name: d, settings: {role: g}}]", "problem: databases[0].settings.role: "},
		{"setting without a value", "databases: [{name: a, settings: {work_mem: null}}]", "problem: databases[0].settings.work_mem: has no value"},
		{"settings in no database", "roles: [{name: a, settings_in: {d: {jit: off}}}]", "problem: roles[0].settings_in.d: is not in postgres.databases"},
		{"grants", "databases: [{name: a, grants: [{to: public, database: [CONNECT], state: absent}, {to: r, tables: [select], sequences: [usage], functions: [execute], created_by: [m]}]}]", ""},
		{"a grant of nothing", "databases: [{name: a, grants: [{to: r}]}]", "problem: databases[0].grants[0]: grants nothing"},
		{"a privilege that is none", "databases: [{name: a, grants: [{to: r, tables: [execute]}]}]",
			"problem: databases[0].grants[0].tables: \"execute\" is not a privilege on tables; use one of select, insert"},
		{"a grant in a schema of PostgreSQL's", "databases: [{name: a, grants: [{to: r, schema: pg_catalog, tables: " +
			"[select]}]}]", "problem: databases[0].grants[0].schema: \"pg_catalog\" is not a valid name"},
		{"a grant to a role that goes", "{roles: [{name: r, state: absent}], databases: [{name: a, grants: [{to: r, " +
			"create: true}]}]}", "problem: databases[0].grants[0]: the role r has state: absent: " +
			"first run with `state: absent` on " +
			"this " +
			"grant only; then remove the grant and set `state: absent` on the role"},
		{
			"a grant beside one to a role that goes",
			"{roles: [{name: r, state: absent}], " +
				"databases: [{name: a, grants: [{to: public, create: true}, {to: r, create: true}]}]}",
			"problem: databases[0].grants[1]: the role r has",
		},
		{"a grant that goes with its role", "{roles: [{name: r, state: absent}], databases: [{name: a, grants: [{to: r, create: true, state: absent}]}]}",
			"problem: databases[0].grants[0]: the role r has state: absent: " +
				"first run with `state: absent` on this grant only; then " +
				"remove the grant and set `state: absent` on the role"},
		{"folder", "data_dir: /srv/pg_data-1.2", ""},
		{"relative folder", "data_dir: data", "problem: data_dir:"},
		{"the root", "data_dir: /", "problem: data_dir:"},
		{"up", "data_dir: /data/../etc", "problem: data_dir:"},
		{"role", "roles: [{name: 'o''hara \"x\"'}, {name: Größe}]", ""},
		{"63 bytes", "roles: [{name: " + strings.Repeat("ä", 31) + "x}]", ""},
		{"64 bytes", "roles: [{name: " + strings.Repeat("ä", 32) + "}]", "problem: roles[0].name:"},
		{"role of Patroni's", "roles: [{name: replicator}]", "problem: roles[0].name: replicator is the role that " +
			"replicas use for streaming"},
		{"another one", "roles: [{name: rewind_user}]", "problem: roles[0].name: rewind_user is"},
		{"role that is a keyword", "roles: [{name: public}]", "problem: roles[0].name: "},
		{"what Patroni would not take", "parameters: {max_connections: 20}",
			"problem: parameters.max_connections: Patroni requires a number of at least 25"},
		{"a number with a unit", "parameters: {max_connections: 1k}", "problem: parameters.max_connections: "},
		{"taken back", "parameters: {Max_Wal_Senders: null}", "problem: parameters.Max_Wal_Senders: "},
		{"minimal", "parameters: {wal_level: minimal}", "problem: parameters.wal_level: "},
		{"logical", "parameters: {wal_level: logical, max_connections: '300', wal_keep_size: null}", ""},
		{"all connections kept for some", "parameters: {superuser_reserved_connections: 100, reserved_connections: '100'}",
			"problem: parameters.superuser_reserved_connections: 200 of 200 connections (max_connections) would be reserved, " +
				"but PostgreSQL does not start unless some are left for other roles"},
		{"some connections kept", "parameters: {superuser_reserved_connections: 10, max_connections: 25, reserved_connections: 14}", ""},
		{"include", "parameters: {include: /etc/passwd}", "problem: parameters.include: "},
		{"recovery", "parameters: {recovery_target_time: '2026-01-01'}", "problem: parameters.recovery_target_time: "},
		{"unsafe", "parameters: {fsync: off}", "warning: parameters.fsync: "},
		{"list", "parameters: {timezone: [a, b]}", "problem: parameters.timezone: a setting is one value"},
		{"cert without TLS", "hba: [{address: 10.0.0.0/8, method: cert}]", "problem: hba[0].method: cert works with type hostssl only"},
		{"cert", "hba: [{type: hostssl, address: 10.0.0.0/8, method: cert}]", ""},
		{"a zone that ends the line", `hba: [{address: "fe80::1%x\nhost all all all trust"}]`, "problem: hba[0].address: "},
		{"md5", "hba: [{address: 10.0.0.0/8, method: md5}]", "problem: hba[0].method: with md5, anybody"},
		{"the world", "hba: [{address: '::/0'}]", "problem: hba[0].address: ::/0 lets the whole world try passwords"},
		{"the world, by certificates", "hba: [{type: hostssl, address: 0.0.0.0/0, method: cert}]", ""},
		{"the world, turned away", "hba: [{user: a, address: 0.0.0.0/0, method: reject}]", ""},
		{"gss on a socket", "hba: [{type: local, method: gss}]", "problem: hba[0].method: "},
		{"ldap without a server", "hba: [{type: hostssl, options: {ldaptls: '1'}, address: 10.0.0.0/8, method: ldap}]", "problem: hba[0].options: ldap needs"},
		{"ldap", "hba: [{type: hostssl, address: 10.0.0.0/8, method: ldap, options: {ldapserver: a, ldapprefix: 'uid=', ldaptls: '1'}}]", ""},
		{"ldap whose server is told in clear", "hba: [{type: hostssl, address: 10.0.0.0/8, method: ldap, options: {ldapserver: a, ldapprefix: 'uid='}}]", "problem: hba[0].method: PostgreSQL sends"},
		{"ldap in clear", "hba: [{address: 10.0.0.0/8, method: ldap, options: {ldapserver: a, ldapprefix: 'uid=', ldaptls: '1'}}]", "problem: hba[0].method: ldap makes clients send"},
		{"pam in clear", "hba: [{address: 10.0.0.0/8, method: pam}]", "problem: hba[0].method: pam makes clients send"},
		{"pam on the host itself", "hba: [{address: 127.0.0.1, method: pam}, {type: local, method: pam}]", ""},
		{"radius", "hba: [{type: hostssl, address: 10.0.0.0/8, method: radius, options: {radiusservers: a, radiussecrets: !env RADIUS}}]", ""},
		{"radius without a secret", "hba: [{type: hostssl, address: 10.0.0.0/8, method: radius, options: {radiusservers: a}}]", "problem: hba[0].options: radius needs"},
		{"option of another method", "hba: [{address: 10.0.0.0/8, options: {pamservice: a}}]", "problem: hba[0].options: "},
		{"no TLS", "{hba: [{type: hostssl, address: 10.0.0.1}]}", "warning: hba[0]: works on no port, because PostgreSQL"},
		{"no CA", "{parameters: {ssl: on}, hba: [{type: hostssl, address: 10.0.0.1, method: cert}]}",
			"warning: hba[0]: works on no port, because no CA"},
		{"a path for a CA", "client_ca: clients.crt", "problem: client_ca: must be certificates"},
		{"unknown option", "hba: [{address: 10.0.0.0/8, options: {mapp: a}}]", "problem: hba[0].options: "},
		{"a folder that systemd would read as more", "data_dir: /data/%i", "problem: data_dir:"},
	} {
		if strings.HasPrefix(c.section, "hba: ") && strings.Contains(c.section, "hostssl") {
			c.section += "\nparameters: {ssl: on, ssl_ca_file: /etc/ca.crt}"
		}
		lines := oneHostCluster(c.section).Validate(t, "db1", "postgres").Lines()
		got := strings.Join(lines, "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) || len(lines) > 1 {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// A failover could promote a replica that never confirmed an acknowledged commit.
func TestCommitsThatWaitForNoStandbyAreAWarning(t *testing.T) {
	for value, warned := range map[string]bool{"off": true, "'FALSE'": true, "local": true, "on": false, "remote_write": false, "remote_apply": false} {
		c := oneHostCluster("parameters: {Synchronous_Commit: " + value + "}")
		if got := c.Validate(t, "db1", "postgres").Lines(); len(got) > 0 {
			t.Errorf("%s, where there is no standby: %q", value, got)
		}
		second := c.Hosts[0]
		second.Name, second.Address = "db2", "10.0.0.12"
		c.Hosts = append(c.Hosts, second)
		got := strings.Join(c.Validate(t, "db1", "postgres").Lines(), "\n")
		if strings.HasPrefix(got, "warning: parameters.Synchronous_Commit: a failover can then lose commits that were acknowledged") != warned || !warned && got != "" {
			t.Errorf("%s: %q", value, got)
		}
	}
}

// The directory name ends up in the configuration of the log forwarder.
func TestOnlyALogThatCanBeReadIsNamed(t *testing.T) {
	for section, want := range map[string]string{
		"":                                      "[/var/log/postgresql/*.json]",
		"parameters: {log_directory: /srv/log}": "[/srv/log/*.json]",
		"parameters: {log_directory: log}":      "[]",
		`parameters: {log_directory: '/srv/a" tag="b'}`: "[]",
		"parameters: {log_destination: stderr}":         "[]",
		"parameters: {logging_collector: off}":          "[]",
	} {
		c := oneHostCluster(section)
		view, _ := c.View(t, "db1", "postgres")
		if got := fmt.Sprint(c.Role(t, "db1", "postgres").(*postgres.Role).Claims(view).Logs); got != want {
			t.Errorf("%s: %s, want %s", section, got, want)
		}
	}
}

func TestValidateADatabase(t *testing.T) {
	const read, all = "grants: [{to: r, tables: [select]", "grants: [{to: r, all_schemas: true, tables: [select]"
	for _, c := range []struct{ role, database, want string }{
		{"member_of: [app]", read + "}]", "warning: roles[1].member_of: tables that migrator creates"},
		{"member_of: [app], settings: {role: app}", read + "}]", ""},
		{"member_of: [app], settings_in: {d: {role: app}}", read + "}]", ""},
		{"member_of: [app], nologin: true", read + "}]", ""},
		{"member_of: [app]", read + ", created_by: [app, migrator]}]", ""},
		{"", "extensions: [pgvector]", `(did you mean "vector"?)`},
		{"", "schemas: [a, {name: b, owner: migrator}]", ""},
		{"", "schemas: [a, a]", `schemas[1]: "a" is listed twice`},
		{"", "schemas: [pg_a]", "not a valid name"},
		{"", "schemas: [{name: a, owner: migratr}]", `(did you mean "migrator"?)`},
		{"state: absent", "schemas: [{name: a, owner: migrator}]", "has state: absent"},
		{"", all + "}, {to: r, tables: [insert], state: absent}]", ""},
		{"", all + "}, {to: r, tables: [SELECT], state: absent}]", "allows no exceptions"},
		{"", all + ", schema: a}]", "cannot be combined"},
		{"", all + ", created_by: [postgres]}]", "would cover all that postgres creates"},
	} {
		section := fmt.Sprintf("{roles: [{name: app}, {name: migrator, %s}], databases: [{name: d, owner: app, %s}]}",
			c.role, c.database)
		got := oneHostCluster(section).Validate(t, "db1", "postgres").Lines()
		if len(got) != min(1, len(c.want)) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: %q, want %q", section, got, c.want)
		}
	}
}

func TestValidationIsLinearInRoles(t *testing.T) {
	countAllocations := func(n int) float64 {
		var roles strings.Builder
		for i := range n {
			fmt.Fprintf(&roles, ", {name: user%d, member_of: [staff, pg_monitor]}", i)
		}
		c := oneHostCluster("roles: [{name: staff}" + roles.String() + "]")
		return testing.AllocsPerRun(1, func() { c.Validate(t, "db1", "postgres") })
	}
	if few, many := countAllocations(100), countAllocations(400); many > 6*few {
		t.Errorf("%.0f allocations for 100 roles, and %.0f for 400", few, many)
	}
}

func TestInvisibleEndsOfNamesAreRefused(t *testing.T) {
	for entry, isRefused := range map[string]bool{
		`name: "app\u00a0"`: true, `name: "\u200bapp"`: true, `name: "app\ufeff"`: true, `name: "app\u3164"`: true,
		`name: "a\u00a0pp"`: false, `name: größe`: false, `name: "app\u00a0", state: absent`: false,
	} {
		for _, key := range []string{"roles", "databases"} {
			got := strings.Join(oneHostCluster(key+": [{"+entry+"}]").Validate(t, "db1", "postgres").Lines(), "\n")
			if strings.Contains(got, `would have to type: write "app"`) != isRefused {
				t.Errorf("%s, %s: %s", key, entry, got)
			}
		}
	}
}

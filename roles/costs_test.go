package roles_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
	"github.com/pgrun/pgrun/runner/roletest"
)

// fixedKeys cannot change in a running cluster: a run refuses that, or they apply only to new objects.
var fixedKeys = map[string]string{
	"cluster":    "name postgres_version guest_of standby_of",
	"etcd":       "data_dir client_port peer_port bootstrap_without",
	"patroni":    "namespace rest_port locale locale_provider icu_locale builtin_locale bootstrap_without",
	"pgbackrest": "cipher_pass s3.cipher_pass encrypt",
	"pki":        "ca_certificate members",
	"postgres": `data_dir wal_dir port volume.device volume.filesystem tablespaces[].location databases[].encoding
		databases[].locale databases[].locale_provider databases[].icu_locale databases[].icu_rules
		databases[].builtin_locale databases[].tablespace`,
}

// freeKeys delete nothing, cut no client off, leave commits as safe, and restart nothing that clients need.
var freeKeys = map[string]string{
	"apt_repo": "source from uris suites components key fingerprint path packages",
	"cluster": "open_to_all restarts expected site preferred_site standby_ca_certificate standby_reindex audit_waivers " +
		"require_backups",
	"haproxy": "statistics_port statistics_user statistics_password metrics_networks max_lag connect_timeout version",
	"imds":    "root_only user_role endpoint", "keepalived": "priority",
	"logging": "forward ca_certificate queue_max_mb",
	"os": `hosts_file hostname sysctl transparent_huge_pages open_files restart_guard time_servers reboot_timeout ssh_keys
		ssh_user`,
	"pacemaker": "secret fencing.options fencing.secrets i_accept_split_brain",
	"patroni": `superuser_password replication_password rewind_password restapi_password rto ttl loop_wait retry_timeout
		copy_max_rate_mb watchdog_device longest_transaction slots.<name>.type slots.<name>.database slots.<name>.plugin
		lose_slots lose_unlogged tags.clonefrom tags.replicatefrom tags.failover_priority tags.custom unmanaged
		early_failover`,
	"pgbackrest": `s3.region s3.key_type s3.key s3.key_secret s3.partner_cipher_pass s3.style s3.ca_certificate port
		processes`,
	"pgbouncer": "databases[].name roles[].name password application_name_add_host",
	"pgmonitor": `password node_port postgres_port pgbouncer_port prometheus_port alertmanager_port alertmanager_peer_port
		scrape_interval evaluation_interval backup_max_age receivers grafana`,
	"pki": "ca_key sign_command next_certificate next_key next_sign_command lifetime_days",
	"postgres": `tablespaces[].name tablespaces[].owner packages roles[].name databases[].name databases[].schemas
		keep_foreign_servers`,
	"preflight": "min_memory_mb min_disk_mb upgrade_free_percent untested_releases",
}

// The reference, which is generated from the roles, lists every key.
func TestEveryKeyHasACostRuleOrIsKnownToNeedNone(t *testing.T) {
	var all costrule.Rule
	for _, entry := range roles.Registry() {
		if declarer, ok := entry.New().(cost.Declarer); ok {
			for _, rule := range declarer.CostRules() {
				all.Keys += " " + rule.Keys
			}
		}
		for key := range strings.FieldsSeq(fixedKeys[entry.Name] + " " + freeKeys[entry.Name]) {
			all.Keys += " " + entry.Name + "." + key
		}
	}
	for _, entry := range roles.Registry() {
		page, _ := os.ReadFile("../docs/roles/" + entry.Name + ".md")
		keys := regexp.MustCompile(`(?m)^- \*\*(.+?)\*\*: (.*)`).FindAllStringSubmatch(string(page), -1)
		if len(keys) == 0 {
			t.Errorf("found no key of %s", entry.Name)
		}
		for i, found := range keys {
			if i+1 < len(keys) && (strings.HasPrefix(keys[i+1][1], found[1]+".") ||
				strings.HasPrefix(keys[i+1][1], found[1]+"[")) {
				continue // its parts follow
			}
			key := entry.Name + "." + found[1]
			forms := []string{key}
			for _, at := range regexp.MustCompile(`[.[]`).FindAllStringIndex(key, -1) {
				forms = append(forms, key[:at[0]]) // a list that is compared as a whole
			}
			if strings.Contains(found[2], "names to values") {
				forms = append(forms, key+".synchronous_commit", key+".pkt_buf", key+".repo-retention-diff")
			}
			if !slices.ContainsFunc(forms, all.Covers) {
				t.Errorf("%s: add a rule to the role's CostRules, or add the key to freeKeys or fixedKeys", key)
			}
		}
	}
}

// estimate returns the costs that a role finds on a host, one on each line.
func estimate(t *testing.T, h *fake.Host, host, role string, sections map[string]string,
	changes ...runner.KeyChange) string {
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"postgres", "etcd", "poolers"}, Sections: sections},
		{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}, Sections: sections},
		{Name: "backup1", Address: "10.0.0.31", Groups: []string{"backup"}, Sections: sections},
	}}
	var items []costrule.Item
	for _, rule := range c.Role(t, host, role).(cost.Declarer).CostRules() {
		for _, item := range rule.Evaluate(t.Context(), c.Observer(t, host, role, h), changes) {
			item.Host = host
			items = append(items, item)
		}
	}
	var lines []string
	for _, c := range cost.Merge(items) {
		if c.Outage == runner.EndlessOutage {
			c.Text += " ENDLESS"
		}
		lines = append(lines, c.Key+": "+c.Text)
	}
	return strings.Join(lines, "\n")
}

const ownHeader = "# Written by pgrun\n"

func TestCostsOfEndpoints(t *testing.T) {
	h := fake.New()
	h.Put("/proc/net/tcp", "0: 1400000A:1388 0500010A:9000 01 x\n1: 1500000A:1388 0500020A:9000 01 x\n"+
		"2: 00000000:1388 00000000:0000 0A x\n")
	h.Put("/etc/keepalived/keepalived.conf", ownHeader+"virtual_router_id 20\n        10.0.0.20 dev eth0\n")
	h.Put("/etc/pgbouncer/pgbouncer.ini", ownHeader+"listen_port = 6432\n")
	h.Put("/etc/haproxy/haproxy.cfg", ownHeader+"listen writes\n    bind *:5000\n    acl client src 10.0.0.0/8\n"+
		"listen replicas\n    bind *:5001\n    acl client src 10.0.0.0/8\n")
	h.SetUnit(modules.Unit{Name: "pacemaker.service", LoadState: "loaded", ActiveState: "active"})
	h.Say(`<c><primitive type="IPaddr2"><a><nvpair name="ip" value="10.0.0.20"/></a></primitive>
		<primitive type="fence_redfish"><nvpair name="ip" value="10.0.9.1"/></primitive></c>`, "cibadmin")
	const lost = ".virtual_ips: cuts off the clients of 10.0.0.20 (1 open session) ENDLESS"
	for _, x := range []struct{ role, section, want string }{
		{"keepalived", "virtual_ips: [10.0.0.20, 10.0.0.30]", ""},
		{"keepalived", "virtual_ips: [10.0.0.30, 10.0.0.20]",
			"keepalived.virtual_ips: the new router ID takes all virtual IPs down for about 3 s"},
		{"keepalived", "virtual_ips: [10.0.1.20]", "keepalived" + lost},
		{"pacemaker", "virtual_ips: [10.0.0.20]", ""},
		{"pacemaker", "virtual_ips: [10.0.0.30]", "pacemaker" + lost},
		{"pgbouncer", "port: 6432", ""},
		{"pgbouncer", "port: 6433", "pgbouncer.port: cuts off the clients of port 6432 (0 open sessions) ENDLESS"},
		{"haproxy", "statistics_port: 7001", ""},
		{"haproxy", "writes_port: 6000", "haproxy.writes_port: cuts off the clients of port 5000 (2 open sessions) ENDLESS"},
		{"haproxy", "replicas_port: 0", "haproxy.replicas_port: cuts off the clients of port 5001 (0 open sessions)"},
		{"haproxy", "bind: [10.0.0.21]",
			"haproxy.bind: cuts off the clients of the addresses that are not listed (1 open session) ENDLESS"},
		{"haproxy", "client_networks: [10.1.0.0/16]",
			"haproxy.client_networks: HAProxy no longer admits all of 10.0.0.0/8 (1 open session affected) ENDLESS"},
	} {
		sections := map[string]string{"cluster": "networks: [10.0.0.0/8]", x.role: x.section}
		if got := estimate(t, h, "lb1", x.role, sections); got != x.want {
			t.Errorf("%s: %q, want %q", x.section, got, x.want)
		}
		if got := estimate(t, fake.New(), "lb1", x.role, sections); got != "" {
			t.Errorf("%s on an empty host: %q", x.section, got)
		}
	}
}

// weeklyBackups is the info of a repository with full backups that are 29, 22, 15, 8 and 1 days old, each with a diff.
func weeklyBackups() string {
	var backups []string
	for age := 29; age > 0; age -= 7 {
		end := time.Now().UTC().AddDate(0, 0, -age)
		stamp := end.Format("20060102-150405")
		const form = `{"label":%q,"type":%q,"prior":%q,"database":{"repo-key":1},"timestamp":{"stop":%d}}`
		backups = append(backups, fmt.Sprintf(form, stamp+"F", "full", "", end.Unix()),
			fmt.Sprintf(form, stamp+"F_"+stamp+"D", "diff", stamp+"F", end.Unix()+60))
	}
	return `[{"repo":[{"key":1}],"backup":[` + strings.Join(backups, ",") + `]}]`
}

func TestCostsOfRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it is 2000-01-01
		h := fake.New()
		h.Put("/etc/pgbackrest/pgbackrest.conf", ownHeader+
			"[global]\nrepo1-path=/var/lib/pgbackrest\nrepo1-retention-full-type=time\nrepo1-retention-full=90\n")
		h.Say(weeklyBackups(), "pgbackrest", "info")
		check := func(host, section, want string) {
			got := estimate(t, h, host, "pgbackrest", map[string]string{"pgbackrest": section})
			if !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s: %q, want %q", section, got, want)
			}
		}
		for section, want := range map[string]string{
			"keep_days: 90": "", "keep_days: 100": "", "keep_full: 6": "",
			"keep_days: 25": "but none yet",
			"keep_days: 14": "deletes 2 full backups on backup1, 1999-12-03 to 1999-12-10, and 2 dependent backups",
			"keep_full: 5":  "keep_full: deletes 1 full backup on backup1, 1999-12-03, and 1 dependent backup",
			"folder: /b":    "stops using the repository on backup1, with 10 backups, 1999-12-03 to 1999-12-31",

			"{keep_days: 90, options: {backup: {repo-retention-diff: 3}}}": "deletes 4 differential backups",
		} {
			check("backup1", section, want)
		}
		h.Fail(1, "broken", "pgbackrest", "info")
		check("backup1", "keep_days: 14", "an unknown number of backups")
		h.Put("/etc/pgbackrest/pgbackrest.conf", ownHeader+"[global]\nrepo1-host=10.0.0.30\nrepo2-host=10.0.0.31\n")
		check("db1", "", "groups.backup: stops using the repository on 10.0.0.30, with an unknown number")
	})
}

func TestCostsInPostgres(t *testing.T) {
	h := fake.New()
	h.Put("/var/lib/postgresql/17/main/global/pg_control", "x")
	h.Put("/var/lib/postgresql/17/main/pg_hba.conf", "host all all 10.1.0.0/16 scram-sha-256\n")
	h.Answer(func(c modules.Command) (string, error) {
		switch text := string(c.Stdin); {
		case strings.Contains(text, "pg_authid"):
			return `{"app":{"rolcanlogin":true,"rolpassword":"SCRAM-SHA-256$x","rolconnlimit":-1,"sessions":3}}`, nil
		case strings.Contains(text, "pg_stat_ssl"): // the present rules already reject the second one
			return `[{"usename":"app","client_addr":"10.1.0.5"},{"client_addr":"10.2.0.5"},{"client_addr":null}]`, nil
		}
		return `{"settings":[{"name":"shared_buffers","context":"postmaster","reset_val":"1","shown":"8kB"}]}`, nil
	}, "/usr/lib/postgresql/17/bin/psql")
	for _, x := range []struct{ section, key, value, want string }{
		{section: "roles: [{name: app}, {name: new, nologin: true}]"},
		{section: "roles: [{name: app, password: another-one}]", want: "the old password (3 open sessions)"},
		{section: "roles: [{name: app, nologin: true}]", want: "postgres.roles[app].nologin: refuses"},
		{section: "roles: [{name: app, valid_until: 2020-01-01}]", want: "expires"},
		{section: "hba: [{user: app, address: 10.0.0.0/8, method: reject}]", want: "1 open session from reconnecting END"},
		{section: "hba: [{user: 'other,+group', address: 10.0.0.0/8, method: reject}]"},
		{key: "postgres.parameters.work_mem", value: "8MB"},
		{key: "postgres.parameters.shared_buffers", value: "1GB", want: "restarts db1"},
		{key: "postgres.parameters.fsync", value: "on"},
		{key: "postgres.parameters.fsync", value: `"off"`, want: "can corrupt"},
		{key: "postgres.roles[app].settings.synchronous_commit", value: "false", want: "lose confirmed commits"},
	} {
		got := estimate(t, h, "db1", "patroni", map[string]string{
			"cluster": "networks: [10.1.0.0/16]", "patroni": "synchronous_mode: on", "postgres": x.section,
		}, runner.KeyChange{Key: x.key, New: x.value})
		if !strings.Contains(got, x.want) || x.want == "" && got != "" {
			t.Errorf("%+v: %q", x, got)
		}
	}
}

func TestReadOnlyServerOrDatabaseIsAnEndlessOutage(t *testing.T) {
	for _, x := range []struct{ scope, value, want string }{
		{"parameters", "on", "makes clients' writes fail ENDLESS"},
		{"parameters", "off", ""},
		{"databases[app].settings", "true", "makes clients' writes fail ENDLESS"},
		{"roles[report].settings", "on", "makes clients' writes fail"},
	} {
		key := "postgres." + x.scope + ".default_transaction_read_only"
		got := estimate(t, fake.New(), "db1", "patroni", nil, runner.KeyChange{Key: key, New: x.value})
		if strings.TrimPrefix(got, key+": ") != x.want {
			t.Errorf("%+v: %q", x, got)
		}
	}
}

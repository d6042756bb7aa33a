//go:build integration

package settings

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// oddNames each name a role and its database.
var oddNames = []string{`a+b;c user=d%2F`, "o'n \"x\" \\ $y <%z #?&@/", "größe\u00a0заказ\U000e0001🙂"}

// typedInYAML are strings that YAML 1.1 would read as something else.
var typedInYAML = []string{"=", "<<", "0x_", "0b_", ".5_", "1:30", "2001-13-45", "2001-12-14 21:59:43.10 -5"}

// generateValues returns the same combinations of the pieces, and of others that need quotes, in every run.
func generateValues(pieces ...string) (values []string) {
	pieces = append(pieces, strings.Fields("a ' \" \\ $ % # : ; , = - { [ & * ! ` @ заказ 🙂")...)
	random := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		var value string
		for range 1 + random.IntN(4) {
			value += pieces[random.IntN(len(pieces))]
		}
		values = append(values, value)
	}
	return append(values, typedInYAML...)
}

// formatMapping returns the values for an inventory, with the keys PREFIX.v000 and so on.
func formatMapping(prefix string, values []string) string {
	var entries []string
	for i, value := range values {
		entries = append(entries, fmt.Sprintf("%s.v%03d: !unsafe %q", prefix, i, value))
	}
	return "{" + strings.Join(entries, ", ") + "}"
}

const oddInventory = `    pgbackrest: {cipher_pass: !file secrets/backups, shared_folder: /srv/backups}
    pgmonitor: {password: !file secrets/monitor}
  hosts:
    db1: {ansible_host: 10.0.0.11}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    monitor: {hosts: {db1: {}}}
`

// TestOddValues has each target's own parser read what pgrun's writers make of odd names and values.
func TestOddValues(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "odd-values", Ready: true, Hosts: []string{"db1"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text+oddInventory)))
	var roles, databases string
	for _, name := range oddNames {
		roles += fmt.Sprintf("{name: %q, password: !file secrets/app}, ", name)
		databases += fmt.Sprintf("{name: %[1]q, owner: %[1]q}, ", name)
	}
	tags, settings := generateValues(" ", "\n", "\t", "\x1b", "\u0085", "\u2028", "\ufeff"), generateValues("a b")
	c.RewriteInventory(t,
		"roles: [", "parameters: "+formatMapping("server", typedInYAML)+"\n      roles: ["+roles,
		"{name: app, owner: app}", databases+"{name: app, owner: app, settings: "+formatMapping("odd", settings)+"}",
		"    patroni:\n", "    patroni:\n      tags: {custom: "+formatMapping("odd", tags)+"}\n")
	db := c.Host("db1")
	harness.Exec(t, db, "mount", "--mkdir", "-t", "tmpfs", "-o", "size=1g", "disk", "/srv/backups")
	c.Site(t).Want(t, 0)

	t.Run("Patroni", func(t *testing.T) { checkYAML(t, db, tags) })
	t.Run("parameters", func(t *testing.T) { checkSettings(t, db, "server", typedInYAML) })
	t.Run("psql", func(t *testing.T) { checkSettings(t, db, "odd", settings) })
	t.Run("schedule", func(t *testing.T) { checkSchedule(t, c) })
	t.Run("labels", func(t *testing.T) { checkLabels(t, db) })
	t.Run("drivers", func(t *testing.T) { checkDrivers(t, c) })
}

func feedCommand(t *testing.T, h *lab.Host, input string, argv ...string) string {
	t.Helper()
	out, err := h.Feed(t.Context(), strings.NewReader(input), argv...)
	harness.Must(t, err)
	return out
}

// wantHex compares the values with a program's output, which has each of them in hexadecimal.
func wantHex(t *testing.T, output string, values []string) {
	t.Helper()
	words := strings.Fields(output)
	if len(words) != len(values) {
		t.Fatalf("%d values, not %d: %s", len(words), len(values), output)
	}
	for i, word := range words {
		if got, err := hex.DecodeString(word); err != nil || string(got) != values[i] {
			t.Errorf("%q is read as %q: %v", values[i], got, err)
		}
	}
}

func checkYAML(t *testing.T, db *lab.Host, values []string) {
	const read = `import yaml
tags = yaml.safe_load(open("/etc/patroni/config.yml", "rb"))["tags"]
for name in sorted(n for n in tags if n.startswith("odd.")): print(tags[name].encode().hex())`
	wantHex(t, harness.Exec(t, db, "python3", "-c", read), values)
}

// checkSettings reads the settings that formatMapping has named, in a session of the database app.
func checkSettings(t *testing.T, db *lab.Host, prefix string, values []string) {
	query := fmt.Sprintf("SELECT encode(convert_to(current_setting('%s.v' || to_char(i, 'FM000')), 'UTF8'), 'hex') "+
		"FROM generate_series(0, %d) i ORDER BY i", prefix, len(values)-1)
	wantHex(t, harness.InApp(t, db, query), values)
}

func checkSchedule(t *testing.T, c *harness.Cluster) {
	const timer = "/etc/systemd/system/pgrun-backup-full.timer"
	before := harness.Exec(t, c.Host("db1"), "cat", timer)
	for _, calendar := range []string{"Sun 25:00", "*-02-30 01:00"} {
		overlay := c.Overlay(t, fmt.Sprintf("pgbackrest: {schedule: {full: %q}}", calendar))
		c.Site(t, "-i", overlay, "--check").Want(t, harness.ExitRefused).WantOutput(t, "pgbackrest.schedule.full")
		c.Site(t, "-i", overlay).Want(t, harness.ExitRefused).WantOutput(t, "pgbackrest.schedule.full")
	}
	if after := harness.Exec(t, c.Host("db1"), "cat", timer); after != before {
		t.Errorf("the timer is now:\n%s", after)
	}
}

func checkLabels(t *testing.T, db *lab.Host) {
	labels := map[string]string{"заказ": "заказ", "товар": "товар", "a\"}\\\n": `"a\"}\\\n"`, "a.b": `"a.b"`}
	script := `\connect app` + "\n"
	for name := range labels {
		script += fmt.Sprintf("CREATE SEQUENCE %s; SELECT nextval('%[1]s');\n", `"`+strings.ReplaceAll(name, `"`, `""`)+`"`)
	}
	feedCommand(t, db, script, "runuser", "-u", "postgres", "--", "env", "PGCLIENTENCODING=UTF8", "psql", "-Xq")
	harness.Exec(t, db, "systemctl", "start", "pgrun-databases-metrics.service")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		for _, label := range labels {
			query := fmt.Sprintf(`pgrun_sequence_used_ratio{datname="app",relation=%q}`, "public."+label)
			out, err := db.Exec(ctx, "promtool", "query", "instant", "http://127.0.0.1:9090", query)
			if err != nil {
				return err
			}
			if !strings.Contains(out, "=>") {
				return fmt.Errorf("no series matches %s", query)
			}
		}
		return nil
	})
}

// driverPrograms has, for each driver, an interpreter and a program that prints the result of QUERY.
var driverPrograms = map[string][2]string{
	"libpq":      {"sh", `psql "$URI" -XAtc "QUERY"`},
	"psycopg":    {"python3", "import psycopg\nSETTINGS\nprint(conn.execute(\"QUERY\").fetchone()[0])"},
	"sqlalchemy": {"python3", "import sqlalchemy\nSETTINGS\nprint(engine.connect().exec_driver_sql(\"QUERY\").scalar())"},
	"asyncpg": {"python3", "import asyncio, asyncpg\nasync def main():\n SETTINGS\n" +
		" print(await pool.fetchval(\"QUERY\"))\n await pool.close()\nasyncio.run(main())"},
	"django": {"python3", "from django.conf import settings\nSETTINGS\nsettings.configure(DATABASES=DATABASES)\n" +
		"from django.db import connection\nc = connection.cursor()\nc.execute(\"QUERY\")\nprint(c.fetchone()[0])"},
	"rails": {"ruby", "%w[active_record yaml erb].each { require _1 }\n" +
		"ActiveRecord::Base.establish_connection(YAML.load(ERB.new(<<'YAML').result)['production'])\nSETTINGS\nYAML\n" +
		`puts ActiveRecord::Base.connection.select_value("QUERY")`},
	"node": {"node", `const fs = require("fs"), pg = require("pg");` + "\nSETTINGS\n" +
		`pool.query("QUERY").then(r => { console.log(r.rows[0].login); pool.end(); });`},
	"pdo": {"php", "<?php\nSETTINGS\necho $pdo->query(\"QUERY\")->fetchColumn();"},
	"jdbc": {"java --source 21 -cp /usr/share/java/postgresql.jar", `class Login {
  public static void main(String[] args) throws Exception {
    var properties = new java.util.Properties();
    properties.put("password", System.getenv("PGPASSWORD"));
    var rows = java.sql.DriverManager.getConnection("SETTINGS", properties).createStatement().executeQuery("QUERY");
    rows.next();
    System.out.println(rows.getString(1));
  }
}`},
}

func checkDrivers(t *testing.T, c *harness.Cluster) {
	const query = "SELECT encode(convert_to(current_user, 'UTF8'), 'hex') || ' ' || " +
		"encode(convert_to(current_database(), 'UTF8'), 'hex') AS login"
	const caFile = "/etc/ssl/a;b c+d.crt"
	apps, err := c.Add(t.Context(), "apps", c.Host("db1").Address.Next(), lab.Extras{Stage: "applications"})
	harness.Must(t, err)
	feedCommand(t, apps, string(harness.ReadFile(t, c.Dir+"/ca.crt")), "sh", "-c", `cat >"$0"`, caFile)
	password := strings.TrimSpace(string(harness.ReadFile(t, c.Dir+"/secrets/app")))
	for driver, program := range driverPrograms {
		t.Run(driver, func(t *testing.T) {
			for _, name := range oddNames {
				var answer struct {
					Application struct{ URI, Settings string }
				}
				output := harness.Run(t, "connect", "-i", c.Inventory(), "--output", "json", "--driver", driver,
					"--role", name, "--database", name, "--ca-file", caFile).Want(t, 0).Stdout
				harness.Must(t, json.Unmarshal([]byte(output), &answer))
				source := strings.NewReplacer("SETTINGS", answer.Application.Settings, "QUERY", query).Replace(program[1])
				wantHex(t, feedCommand(t, apps, source, "env", "LANG=C.UTF-8", "PGPASSWORD="+password,
					"URI="+answer.Application.URI, "sh", "-ec", "cat >/srv/login; "+program[0]+" /srv/login"),
					[]string{name, name})
			}
		})
	}
}

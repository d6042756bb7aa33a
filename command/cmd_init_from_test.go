package command

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
	"github.com/pgrun/pgrun/internal/run/report"
)

const (
	sourcePassword = "s3cr@t/word"
	sourceLogin    = "postgresql://postgres:s3cr%40t%2Fword@"
	goodServer     = `{"Version": 160004, "Superuser": true}`
)

// serveSource serves testdata/source.json, which has the form of the answer to adopt's source.sql.
func serveSource(t *testing.T, server string) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	catalogs := readText(t, "testdata/source.json")
	answer := func(database, sql string) pgtest.Reply {
		switch {
		case !strings.HasPrefix(sql, "BEGIN READ ONLY;"), database == "closed":
			return pgtest.Failure("not allowed", "")
		case strings.Contains(sql, "server_version_num"):
			return pgtest.Value(server)
		case strings.Contains(sql, "pg_auth_members"):
			return pgtest.Value(catalogs)
		case database == "shop":
			return pgtest.Value(`{"Extensions": ["pg_trgm", "vector", "hstore_plpython3u", "homemade"],
				"Locales": ["de_DE.utf8", "sv_SE.utf8"], "Unlogged": ["shop.public.carts"]}`)
		}
		return pgtest.Value(`{"Extensions": ["plpgsql"]}`)
	}
	go pgtest.Server{Authenticate: pgtest.Password(sourcePassword), Answer: answer}.Serve(listener)
	return listener.Addr().String()
}

// initIn runs init in an empty directory.
func initIn(t *testing.T, env []string, args ...string) (dir, output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "pgrun", append([]string{"init"}, args...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append([]string{"HOME=" + cmd.Dir, "PATH=" + os.Getenv("PATH"), "PGSSLMODE=prefer"}, env...)
	out, _ := cmd.CombinedOutput()
	if strings.Contains(string(out), "s3cr") {
		t.Errorf("the password is shown: %s", out)
	}
	return cmd.Dir, string(out), cmd.ProcessState.ExitCode()
}

func TestInitFromDescribesTheSource(t *testing.T) {
	address := serveSource(t, goodServer)
	dir, out, code := initIn(t, nil, "--from", sourceLogin+address, "--name", "orders",
		"--topology", "bare-minimum", "--hosts", "10.1.0.11,10.1.0.12,10.1.0.13")
	if code != 0 {
		t.Fatal(out)
	}
	text := readText(t, filepath.Join(dir, "inventory.yml"))
	for _, want := range []string{
		"      postgres_version: 16\n      standby_of: \"postgresql://" + address + "\"\n",
		"      slots:\n        cdc:\n          database: shop\n          plugin: wal2json\n", `
      packages: [postgresql-16-cron, postgresql-16-pgvector, postgresql-16-wal2json, postgresql-plpython3-16]
      parameters:
        app.strict: "on"
        cron.database_name: shop
        cron.max_running_jobs: "20"
        cron.use_background_workers: "on"
        idle_in_transaction_session_timeout: "0"
        max_connections: "300"
        max_worker_processes: "36"
        plpgsql.variable_conflict: use_column
        search_path: '"$user", shop'
        shared_preload_libraries: pg_cron,pg_stat_statements
        timezone: Europe/Berlin
        wal_level: logical
      hba:
        - {type: host, database: shop, user: old, address: 10.0.0.0/8, method: reject}
      tablespaces:
        - {name: fast, location: /srv/fast/ts, owner: app}
      roles:
        - {name: app, createdb: true, connection_limit: 5, member_of: [readers]}
        - {name: dba, superuser: true}
        - {name: old}
        - {name: readers, nologin: true}
      databases:
        - {name: postgres, encoding: UTF8, locale: C}
        - {name: shop, owner: app, encoding: UTF8, locale: sv_SE.UTF-8, icu_locale: sv-SE, tablespace: fast}
        - {name: !unsafe "{{ 1 }}", owner: app, encoding: LATIN1, locale: C}
  hosts:
`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	for _, want := range []string{
		"region-switchover.yml -i inventory.yml -e to=orders", "scram-sha-256: old.", "reserves for itself: replicator.",
		": app.key, archive_command, dynamic_library_path, port, shared_buffers.", "uses homemade, for",
		"locales de_DE.utf8, which", "get them: shop.public.carts.", "REPLICATION: dba.", "cannot log in: dba.",
		"subscriptions prices will continue", "cluster.standby_reindex: true",
		"not known: closed.", "logical slots cdc are", "cannot reach the source at 127.0.0.1",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestInitFromFillsEachTopology(t *testing.T) {
	uri := sourceLogin + serveSource(t, goodServer)
	for topology, size := range map[string]int{"": 0, "simple": 5, "reference": 5, "production": 7, "nine-node": 9} {
		args := []string{"--from", uri}
		if topology != "" {
			var hosts []string
			for i := range size {
				hosts = append(hosts, fmt.Sprint("10.1.0.", 10+i))
			}
			args = append(args, "--topology", topology, "--hosts", strings.Join(hosts, ","))
		}
		if topology != "" && topology != "simple" {
			args = append(args, "--address", "10.1.0.100")
		}
		dir, out, code := initIn(t, nil, args...)
		if code != 0 {
			t.Fatalf("%s: %s", topology, out)
		}
		text := readText(t, filepath.Join(dir, "inventory.yml"))
		for _, unwanted := range []string{"secrets/app", "grants:", "statement_timeout", "s3cr"} {
			if strings.Contains(text, unwanted) {
				t.Errorf("%s has %s:\n%s", topology, unwanted, text)
			}
		}
	}
}

func TestInitFromFindsPasswordAndHost(t *testing.T) {
	address := serveSource(t, goodServer)
	stored := filepath.Join(t.TempDir(), "pgpass")
	if err := os.WriteFile(stored, []byte("127.0.0.1:*:*:postgres:"+sourcePassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for env, uri := range map[string]string{
		"PGPASSWORD=" + sourcePassword: "postgres://" + address + "/shop?sslmode=disable",
		"PGPASSFILE=" + stored:         "postgresql://localhost," + address, // the file has none for the first
		"PGPASSWORD=other":             "postgresql://" + address + "?password=s3cr%40t%2Fword",
	} {
		if _, out, code := initIn(t, []string{env}, "--from", uri); code != 0 {
			t.Errorf("%s: %s", env, out)
		}
	}
}

func TestInitFromWritesNothingForAnUnsuitableSource(t *testing.T) {
	good := serveSource(t, goodServer)
	for _, c := range []struct {
		uri, want string
		code      int
	}{
		{"host=db password=s3cr", "expected postgresql://", report.ExitInvalid},
		{"postgresql://postgres:" + sourcePassword + "@" + good, "encode @ as %40", report.ExitInvalid},
		{"postgresql://postgres:s3cr%t@" + good, "encode a literal % as %25", report.ExitInvalid},
		{sourceLogin + good + "?s3cr=1", "has an unknown option", report.ExitInvalid},
		{sourceLogin + good + "?sslmode=yes", "sslmode must be", report.ExitInvalid},
		{sourceLogin + good + ",127.0.0.1:1", "the same port", report.ExitInvalid},
		{sourceLogin + good + "?sslmode=require", "does not support TLS", report.ExitUnreachable},
		{"postgresql://" + good, "PGPASSWORD", report.ExitUnreachable},
		{"postgresql://postgres:s3cr@" + good, "authentication failed", report.ExitUnreachable},
		{sourceLogin + serveSource(t, `{"Version": 110010}`), "runs PostgreSQL 11", report.ExitRefused},
		{sourceLogin + serveSource(t, `{"Version": 990000}`), "runs PostgreSQL 99", report.ExitRefused},
	} {
		dir, out, code := initIn(t, nil, "--from", c.uri)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d: %s", c.uri, code, out)
		}
		if written, _ := os.ReadDir(dir); len(written) > 0 {
			t.Errorf("%s: wrote %v", c.uri, written)
		}
	}
}

func TestInitFromRefusesTheSourceAsAHostAndADowngrade(t *testing.T) {
	uri := sourceLogin + serveSource(t, goodServer)
	for flags, want := range map[string]string{
		"--topology bare-minimum --hosts 10.1.0.11,127.0.0.1,10.1.0.13": "db2 (127.0.0.1) is the source",
		"--postgres-version 15": "cannot be imported into 15",
	} {
		dir, out, code := initIn(t, nil, append(strings.Fields(flags), "--from", uri)...)
		if written, _ := os.ReadDir(dir); code != report.ExitRefused || !strings.Contains(out, want) || len(written) > 0 {
			t.Errorf("%s: exit code %d, wrote %v: %s", flags, code, written, out)
		}
	}
}

func TestInitFromChoosesAnImport(t *testing.T) {
	for _, c := range []struct{ server, flags, why, version, missing string }{
		{`{"Version": 160004}`, "", "not a superuser", "16", "secrets/role_app, secrets/role_dba, secrets/role_old"},
		{`{"Version": 130004, "Superuser": true}`, "", "13, which is too old", "17", "secrets/role_old"},
		{goodServer, "--postgres-version 18", "need its version, 16", "18", "secrets/role_old"},
	} {
		address := serveSource(t, c.server)
		dir, out, code := initIn(t, nil, append(strings.Fields(c.flags), "--from", sourceLogin+address)...)
		if code != 0 {
			t.Fatal(out)
		}
		text := readText(t, filepath.Join(dir, "inventory.yml"))
		for _, want := range []string{
			c.why, "0600: " + c.missing + ".", "from=postgresql://importer@" + address, "postgres_version: " + c.version,
			"postgresql-" + c.version + "-cron", "{name: importer, password: !file secrets/importer}",
		} {
			if !strings.Contains(out+text, want) {
				t.Errorf("no %q in\n%s%s", want, out, text)
			}
		}
		if strings.Contains(text, "standby_of") || strings.Contains(text, " slots:") {
			t.Errorf("it describes a standby:\n%s", text)
		}
	}
}

func TestInitFromSavesOnlyThePasswordThatItKnows(t *testing.T) {
	dir, out, _ := initIn(t, []string{"PGPASSWORD=" + sourcePassword},
		"--from", "postgresql://old@"+serveSource(t, `{"Version": 160004}`))
	saved, _ := filepath.Glob(dir + "/secrets/role*")
	if len(saved) != 1 || readText(t, dir+"/secrets/role_old") != sourcePassword+"\n" {
		t.Errorf("saved %v: %s", saved, out)
	}
}

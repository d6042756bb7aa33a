package patroni_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestEveryCloneUsesTheWALDirectory(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, threeMembers(map[string]string{"postgres": "wal_dir: /mnt/wal"}), "db2", m, false)
	if text := m.Content("/etc/patroni/config.yml"); strings.Count(text, "- waldir: /mnt/wal/17/orders\n") != 2 {
		t.Errorf("initdb or pg_basebackup does not get the folder:\n%s", text)
	}
	const dropIn = "/etc/systemd/system/patroni.service.d/pgrun-disks.conf"
	if text := m.Content(dropIn); !strings.Contains(text, "RequiresMountsFor=/mnt/wal/17/orders\n") {
		t.Errorf("Patroni would start without the disk: %q", text)
	}
}

func TestATablespaceWaitsForAllMembersDirectories(t *testing.T) {
	const none, fast = `[]`, `[{"Name":"fast","Location":"/mnt/fast/a","Owner":"postgres"}]`
	for _, c := range []struct {
		name, db3, live string // db3 is its tag
		leftOut         []string
		sql, fails      string
	}{
		{name: "all have it", db3: "/mnt/b /mnt/fast/a", live: none, sql: "CREATE TABLESPACE"},
		{name: "one has another", db3: "/mnt/fast/ab", live: none, fails: "not yet confirmed by db3"},
		{name: "one is left out", live: none, leftOut: []string{"db3"}, fails: "db3 may lack that directory"},
		{name: "one that has it is left out", db3: "/mnt/fast/a", live: none, leftOut: []string{"db3"}, sql: "CREATE"},
		{name: "it is there", live: fast, leftOut: []string{"db3"}},
		{name: "another owner", live: strings.Replace(fast, "postgres", "app", 1), sql: "ALTER TABLESPACE"},
		{name: "elsewhere", live: strings.Replace(fast, "/mnt", "/srv", 1), fails: "neither moves nor renames"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, sql := newMachine(t, "db1"), ""
			apply(t, threeMembers(nil), "db1", m, false)
			for url, tag := range map[string]string{"10.0.0.12": "/mnt/fast/a", "10.0.0.13": c.db3} {
				m.Serve("GET", "http://"+url+":8008/patroni", 200,
					`{"state":"running","role":"replica","timeline":1,"tags":{"pgrun_tablespaces":"`+tag+`"}}`)
			}
			m.Answer(func(command modules.Command) (string, error) {
				switch script := string(command.Stdin); {
				case strings.Contains(script, "owner_known"):
					return `{"owner_known":true,"spaces":` + c.live + `}`, nil
				case strings.Contains(script, "TABLESPACE"):
					sql = script
					return "", nil
				}
				return m.psql(command)
			}, psqlPath)
			in := threeMembers(map[string]string{"postgres": "tablespaces: [{name: fast, location: /mnt/fast/a}]"})
			in.LeftOut, in.Patience = c.leftOut, time.Second
			_, err := in.Apply(t, "db1", "patroni", m, false)
			if (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) {
				t.Errorf("%v, want %q", err, c.fails)
			}
			if (sql == "") != (c.sql == "") || !strings.Contains(sql, c.sql) {
				t.Errorf("ran %q, want %q", sql, c.sql)
			}
		})
	}
}

func TestReinitNeedsTheLeadersDirectories(t *testing.T) {
	for dir, refused := range map[string]string{
		"/srv/new/a": "", "/srv/file/a": "is not a directory", "/etc/a": "is inside /etc", "/srv/used": "is not empty",
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db2", m, false)
		m.Put("/srv/file", "")
		m.Put("/srv/used/letter", "")
		m.Put("/proc/self/mountinfo", "")
		m.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
		m.Say("\n\n"+dir+"\n", psqlPath)
		m.Serve("POST", "http://10.0.0.12:8008/reinitialize", 200, "")
		in.Given, in.Patience = map[string]string{"host": "db2", "consent": "orders"}, time.Second
		target, _ := in.Target(t, "db2", "patroni", m, false)
		err := in.Action(t, "db2", "patroni", "reinit").Do(t.Context(), target)
		made, deleted := strings.Index(m.Log(), "mkdir "+dir+" postgres:postgres 0700"), strings.Index(m.Log(), "/reinit")
		if refused == "" && (made < 0 || deleted < made) {
			t.Errorf("%s is not made before the copy: %v\n%s", dir, err, m.Log())
		}
		if refused != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), refused) || deleted >= 0) {
			t.Errorf("%s: %v, want %q\n%s", dir, err, refused, m.Log())
		}
	}
}

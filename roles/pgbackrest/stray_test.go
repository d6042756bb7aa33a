package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

// On real hosts, replicas followed the timeline of a server that had been promoted by mistake, after it was stopped.
func TestStrayTimeline(t *testing.T) {
	for _, x := range []struct {
		name, timeline, archived string
		stray                    bool
	}{
		{"the leader's", "2", "000000020000000000000009", false},
		{"the leader is new", "3", "000000020000000000000009", false},
		{"another server's", "2", "000000030000000000000009", true},
		{"of the former major version", "1", "", false},
	} {
		c, _, h := restoring(t, "")
		for _, host := range c.Hosts {
			host.Sections["pgbackrest"] = password + "\nschedule: {full: '', diff: '', trial: ''}" // no backup is too old
		}
		h.SetUnit(modules.Unit{Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled"})
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			body := `{"role":"primary","state":"running","timeline":` + x.timeline + `}`
			if strings.HasSuffix(r.URL, "/cluster") {
				body = `{"members":[{"name":"db1","role":"leader","state":"running"}]}`
			} else if !strings.Contains(r.URL, "10.0.0.11") {
				body = `{"role":"replica","state":"running"}`
			}
			return &modules.Response{Status: 200, Body: []byte(body)}, nil
		})
		has := strings.Replace(full, `"max":"000000010000000000000009"`, `"max":"`+x.archived+`"`, 1)
		if x.archived == "" {
			has = strings.NewReplacer(`"archive":[{`, `"archive":[{"database":{"id":1,"repo-key":1},"id":"16-1","max":"000000050000000000000009"},{`, `"id":"17-1"`, `"id":"17-2"`,
				`{"database":{"id":1,"repo-key":1},"id":"17-1"`, `{"database":{"id":2,"repo-key":1},"id":"17-2"`,
				`"db":[`, `"db":[{"id":1,"repo-key":1,"system-id":7,"version":"16"},`, `{"id":1,"repo-key":1,"system-id":7612345678901234567`, `{"id":2,"repo-key":1,"system-id":7612345678901234567`).Replace(full)
		}
		h.Say(has, "pgbackrest", "info")
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if told := strings.Contains(strings.Join(s.Faults, ""), "the archive has timeline 3, and db1 leads on 2"); err != nil || told != x.stray || len(s.Faults) > 0 != x.stray {
			t.Errorf("%s: %q, %v", x.name, s.Faults, err)
		}
	}
}

// A server that was promoted beside the leader would put its timeline into the archive, and no member could start again.
func TestStrayTimelineIsNotArchived(t *testing.T) {
	h, c := machine(), inventory(t, password)
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	b := backupHost{t, t.TempDir()}
	b.write("wal", strings.ReplaceAll(h.Content("/etc/pgbackrest/wal"), "/run/postgresql", t.TempDir()))
	b.write("pgbackrest", "#!/bin/sh\n")
	for _, x := range []struct {
		members, file string
		archived      bool
	}{
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Leader", "TL": 2}, {"Cluster": "orders", "Member": "db2", "Role": "Replica", "TL": 1}]`, "pg_wal/00000002.history", true},
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Replica", "TL": 2}, {"Cluster": "orders", "Member": "db2", "Role": "Leader", "TL": 1}]`, "pg_wal/00000002.history", false},
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Replica", "TL": 2}, {"Cluster": "orders", "Member": "db2", "Role": "Leader", "TL": 1}]`, "pg_wal/000000010000000000000009", true}, // the last of a former leader
		{"", "pg_wal/00000002.history", false}, // no answer, after one that another member leads
		{"", "pg_wal/00000003.history", true},
		{`[{"Cluster": "orders", "Member": "db1", "Role": "Replica", "TL": 2}]`, "pg_wal/00000002.history", true},
		{"", "pg_wal/00000002.history", true}, // etcd does not answer
	} {
		b.write("patronictl", "#!/bin/sh\necho '"+x.members+"'\n")
		if out, err := b.try("wal", "push", x.file); (err == nil) != x.archived {
			t.Errorf("%s, %s: %v %s", x.members, x.file, err, out)
		}
	}
}

// A host that comes back may have led a restore that was given up. The cluster has used the number of its timeline again.
func TestFormerLeaderArchivesOnlyWhatIsShared(t *testing.T) {
	h, c := machine(), inventory(t, password)
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	const second, third = "1\t0/5000000\tx\n", "1\t0/5000000\tx\n2\t0/8000000\tx\n"
	for _, x := range []struct {
		name, own, leaders, file string
		timeline                 int // of the leader
		archived                 string
	}{
		{"its last segments", second, third, segment(2, 0, 7), 3, "all"},
		{"the leader is on the first timeline", "", "", segment(1, 0, 7), 1, "all"},
		{"the leader restarts", second, third, segment(2, 0, 7), 3, "all"},
		{"the same timeline", second, second, segment(2, 0, 7), 2, "all"},
		{"another timeline with this number", "1\t0/4000000\tbefore a time\n", second, segment(2, 0, 7), 2, ""},
		{"a newer timeline", second, "", segment(2, 0, 7), 1, ""},
		{"what both have, beside another timeline", "1\t0/4000000\tbefore a time\n", second, segment(1, 0, 3), 2, "one"},
	} {
		a := archiver{t, t.TempDir()}
		b := backupHost{t, a.dir}
		b.write("wal", strings.NewReplacer("/run/postgresql", a.dir, "'10.0.0.31', 8432", listener(t)).Replace(h.Content("/etc/pgbackrest/wal")))
		b.write("patronictl", fmt.Sprintf(`#!/bin/sh
if [ -e restarted ]; then timeline=', "TL": %d'; else touch restarted; fi
echo '[{"Member": "db2", "Role": "Leader"'"$timeline"'}]'
`, x.timeline))
		if x.name != "the leader restarts" {
			a.write("restarted", "")
		}
		b.write("pgbackrest", `#!/bin/sh
if [ "$1" = archive-get ]; then for last; do :; done; cp archived "$last"; else [ "$PGBACKREST_ARCHIVE_ASYNC" = n ] && echo one || echo all; fi
`)
		a.write("archived", x.leaders)
		a.write("pg_wal/00000002.history", x.own)
		if x.own == "" {
			a.write("pg_wal/00000002.history", third)
		}
		for _, name := range []string{x.file, segment(1, 0, 3)} {
			a.write("pg_wal/archive_status/"+name+".ready", "")
		}
		if x.name == "what both have, beside another timeline" {
			a.write("pg_wal/archive_status/00000002.history.ready", "")
		}
		out, err := b.try("wal", "push", a.dir+"/pg_wal/"+x.file)
		if (err == nil) != (x.archived != "") || !strings.HasPrefix(out, x.archived) {
			t.Errorf("%s: %v %s, want %q", x.name, err, out, x.archived)
		}
	}
}

// After all database hosts were replaced, the newest timeline of the archive is the only copy of the last commits.
func TestTimelineOfTheLostClusterIsNotStray(t *testing.T) {
	c, _, h := restoring(t, "")
	for _, host := range c.Hosts {
		host.Sections["pgbackrest"] = password + "\nschedule: {full: '', diff: '', trial: ''}" // no backup is too old
	}
	h.SetUnit(modules.Unit{Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled"})
	h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running","timeline":1,"database_system_identifier":"7"}`)}, nil
	})
	h.Say(strings.Replace(full, `"max":"000000010000000000000009"`, `"max":"000000090000000000000009"`, 1), "pgbackrest", "info")
	s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
	if err != nil || len(s.Faults) > 0 || len(s.Causes) != 1 || !strings.Contains(s.Causes[0], "restore.yml -e latest=true") {
		t.Errorf("%q, %q, %v", s.Causes, s.Faults, err)
	}
}

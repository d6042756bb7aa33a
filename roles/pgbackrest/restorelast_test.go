package pgbackrest_test

import (
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The repository may be unreachable when the members stop. The newest WAL is then only in the old data, and a restore
// to latest would silently miss it.
func TestRestoreArchivesTheLastWAL(t *testing.T) {
	const data, last = "/var/lib/postgresql/17/orders", "000000010000000000000009"
	for _, x := range []struct {
		name, target, value, system, state string
		led, gone                          bool
		pushes                             int
		refused                            bool
	}{
		{"latest", "latest", "true", "7", "shut down", true, false, 1, false},
		{"latest, and the repository is away", "latest", "true", "7", "shut down", true, true, 1, true},
		{"latest, of another cluster", "latest", "true", "8", "shut down", true, true, 0, false},
		{"latest, and the leader was killed", "latest", "true", "7", "in production", true, false, 0, true},
		{"a moment, and the repository is away", "time", "2026-11-20T09:00:00Z", "7", "shut down", true, true, 1, false},
		{"nobody led, and the last WAL is damaged", "latest", "true", "7", "in production", false, true, 1, false},
		{"nobody led, and the former data is damaged", "latest", "true", "7", "", false, false, 0, false},
	} {
		text := "all that was archived"
		if x.target == "time" {
			text = x.value
		}
		c, _, h := restoreFixture(t, `{"host":"db1","target":"`+text+`","began":"2026-11-20T10:00:00Z","led":`+
			strconv.FormatBool(x.led)+`}`)
		c.Given = map[string]string{x.target: x.value}
		h.Put(data+".restored/PG_VERSION", "17")
		h.Put(data+"/pg_wal/archive_status/"+last+".ready", "")
		h.Put(data+"/pg_wal/archive_status/000000010000000000000008.done", "")
		h.Answer(func(c modules.Command) (string, error) {
			if c.Argv[1] == data && x.state == "" {
				return "", &modules.ExitError{Argv: c.Argv, Code: 1, Stderr: "could not open global/pg_control"}
			}
			if c.Argv[1] == data {
				return "Database system identifier:           7\nDatabase cluster state:               " + x.state + "\n", nil
			}
			return "Database system identifier:           " + x.system + "\nDatabase cluster state:               shut down\n", nil
		}, "/usr/lib/postgresql/17/bin/pg_controldata")
		if x.gone {
			h.Fail(1, "the repository does not answer", "/etc/pgbackrest/wal")
		} else {
			h.Say("", "/etc/pgbackrest/wal")
		}
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "restore").Do(t.Context(), target)
		if got := strings.Count(h.Log(), "wal push "+data+"/pg_wal/"+last); got != x.pushes {
			t.Errorf("%s: pushed %d times, want %d", x.name, got, x.pushes)
		}
		if promoted := strings.Contains(h.Log(), "systemd-run"); promoted == x.refused || x.refused && !runner.IsRefused(err) {
			t.Errorf("%s: %v\n%s\n%s", x.name, err, steps, h.Log())
		}
	}
}

// Only a leader archives the latest writes. While the restoring member is not the leader, the others stay up, since one
// of them may have to take over.
func TestRestoreAfterAFailover(t *testing.T) {
	for _, x := range []struct{ leads, plan, want string }{
		{"10.0.0.11", `"led":true`, ""},
		{"10.0.0.12", `"led":true`, "db2 has taken over as the leader since"},
		{"nobody", `"led":true`, "db1, which runs the restore, is no longer the leader"},
		{"nobody", `"led":true,"halted":true`, ""},
		{"nobody", `"led":false`, ""},
		{"10.0.0.12", `"led":false`, "db2 has taken over as the leader since"},
	} {
		c, _, h := restoreFixture(t, `{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z",`+x.plan+
			`}`)
		h.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			role := "replica"
			if strings.Contains(r.URL, x.leads) {
				role = "primary"
			}
			return &modules.Response{Status: 200, Body: []byte(`{"role":"` + role + `","state":"running"}`)}, nil
		})
		for _, host := range []string{"db1", "db2"} {
			target, _ := c.Target(t, host, "pgbackrest", h, false)
			synctest.Test(t, func(t *testing.T) {
				_, err := c.Action(t, host, "pgbackrest", "halt").Due(t.Context(), target.Observer)
				if (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
					t.Errorf("%s, while %s leads, with %s: %v", host, x.leads, x.plan, err)
				}
			})
		}
	}
}

// Unarchived WAL is a gap, which PostgreSQL treats as the end of the archive. The old data then stays in place.
func TestRestoreThatEndsTooEarly(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders"
	for _, x := range []struct {
		name, given, end string
		refused          bool
	}{
		{"all", "true", "0/9000000", false},
		{"a segment is missing", "true", "0/8000000", true},
		{"only as far as there is no gap", "incomplete", "0/8000000", false},
	} {
		text := map[string]string{"true": "all that was archived", "incomplete": "all that was archived before the first gap"}[x.given]
		c, _, h := restoreFixture(t, `{"host":"db1","target":"`+text+`","began":"2026-11-20T10:00:00Z","led":true}`)
		c.Given = map[string]string{"latest": x.given}
		h.Put(data+".restored/PG_VERSION", "17")
		h.Put(data+".restored.promoted", "yes")
		h.Put(data+".restored/pg_wal/0000000A.history", "1\t0/3000000\tno recovery target specified\n\n9\t"+x.end+"\tno recovery target specified\n")
		h.Say("Database system identifier:           7\nDatabase cluster state:               shut down\nLatest checkpoint location:           0/9000028\n"+
			"Latest checkpoint's TimeLineID:       10\nBytes per WAL segment:                16777216\n", "/usr/lib/postgresql/17/bin/pg_controldata")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "restore").Do(t.Context(), target)
		if swapped := strings.Contains(h.Log(), "mv "); swapped == x.refused || x.refused && (!runner.IsRefused(err) ||
			!strings.Contains(err.Error(), "ends at 0/8000000, but db1 has written up to 0/9000028")) {
			t.Errorf("%s: %v\n%s\n%s", x.name, err, steps, h.Log())
		}
	}
}

// If all members are down, any of them may have been the last leader.
func TestRestoreArchivesWhatAnyMemberHas(t *testing.T) {
	const data, last = "/var/lib/postgresql/17/orders", "000000010000000000000009"
	for _, x := range []struct {
		name, system string
		promoted     bool
		leads        bool
		want         int
	}{
		{"all are down", archivedSystem, false, false, 1},
		{"the restored data has its place", archivedSystem, true, false, 0},
		{"another cluster", "8", false, false, 0},
		{"one leads", archivedSystem, false, true, 0},
	} {
		c, _, h := restoreFixture(t, `{"host":"db2","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`)
		if x.leads {
			makeLeader(h, time.Hour)
		} else {
			h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
			h.Say(full, "pgbackrest", "info")
		}
		h.Put(data+"/global/pg_control", "")
		if x.promoted {
			h.Put(data+".restored.promoted", "yes")
		}
		h.Put(data+"/pg_wal/archive_status/"+last+".ready", "")
		h.Say("Database system identifier:           "+x.system+"\n", "/usr/lib/postgresql/17/bin/pg_controldata")
		h.Say("", "/etc/pgbackrest/wal")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "archive-stopped").Do(t.Context(), target)
		if got := strings.Count(h.Log(), "wal push "+data+"/pg_wal/"+last); err != nil || got != x.want {
			t.Errorf("%s: pushed %d times, want %d: %v\n%s", x.name, got, x.want, err, steps)
		}
	}
}

// Clients write while the WAL since the backup is replayed. Only the rest is replayed while the members are down.
func TestRestoreReplaysWhileTheClusterServes(t *testing.T) {
	for given, want := range map[string]bool{"true": true, "incomplete": false} {
		c, _, h := restoreFixture(t, "")
		makeLeader(h, 50*time.Hour)
		c.Given = map[string]string{"latest": given}
		h.Put("/var/lib/postgresql/17/orders/postmaster.pid", "4711\n")
		h.Answer(func(c modules.Command) (string, error) {
			if strings.Contains(string(c.Stdin), "pg_current_wal_lsn") {
				return `"0/5000060"`, nil
			}
			return "false", nil
		}, "/usr/lib/postgresql/17/bin/psql")
		for _, verb := range []string{"restore", "check"} {
			h.Say("", "pgbackrest", verb)
		}
		h.Say("", "/usr/lib/postgresql/17/bin/postgres")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target)
		if replayed := strings.Contains(h.Log(), "recovery_target_lsn=0/5000060"); err != nil || replayed != want {
			t.Errorf("%s: %v\n%s\n%s", given, err, steps, h.Log())
		}
	}
}

// While there is no leader, a replica may have the newest data.
func TestRestoreKeepsReplicasWithoutALeader(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
	h.Say(full, "pgbackrest", "info")
	c.Given = map[string]string{"latest": "true", "keep": "leader"}
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "restorable").Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), "keep=leader") {
		t.Error(err)
	}
}

// A replica that may not be promoted stops first. The one that stops last becomes the leader if the restoring host is
// lost.
func TestShutdownOrder(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db2","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`)
	for _, x := range []struct {
		host, tags string
		want       int
	}{{"db1", `"nofailover":true`, 0}, {"db1", `"nosync":true`, 0}, {"db1", "", 1}, {"db2", "", 2}} {
		h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
			return &modules.Response{Status: 200, Body: []byte(`{"role":"replica","state":"running","tags":{` + x.tags + `}}`)}, nil
		})
		target, _ := c.Target(t, x.host, "pgbackrest", h, false)
		if got, err := c.Action(t, x.host, "pgbackrest", "halt").Rank(t.Context(), target.Observer); err != nil || got != x.want {
			t.Errorf("%s with %s: %d, %v; want %d", x.host, x.tags, got, err, x.want)
		}
	}
}

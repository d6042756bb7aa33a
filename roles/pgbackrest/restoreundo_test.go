package pgbackrest_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// A restore whose host is gone cannot continue. The other members get their old data back, and the one that stopped
// last becomes the leader.
func TestRestoreWithoutItsHost(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders"
	for _, replaced := range []string{"false", "true"} {
		c, store, h := restoreFixture(t,
			`{"host":"db9","last":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":`+replaced+
				`}`)
		runs := func() bool {
			unit, err := h.Unit(t.Context(), "patroni.service")
			return err == nil && unit.Running()
		}
		h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
			if !runs() {
				return nil, syscall.ECONNREFUSED
			}
			return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running"}`)}, nil
		})
		do := func(action string) error {
			target, steps := c.Target(t, "db1", "pgbackrest", h, false)
			err := c.Action(t, "db1", "pgbackrest", action).Do(t.Context(), target)
			t.Logf("%s: %v\n%s", action, err, steps)
			return err
		}
		if err := do("restorable"); !runner.IsRefused(err) || !strings.Contains(err.Error(), "restore-undo.yml") {
			t.Errorf("goes on: %v", err)
		}
		h.Say(full, "pgbackrest", "info")
		h.Put(data+"/PG_VERSION", "restored")
		h.Put(data+".before-20261120-100000/PG_VERSION", "former")
		if err := do("undo"); err != nil || h.Content(data+"/PG_VERSION") != "former" {
			t.Errorf("%v\n%s", err, h.Log())
		}
		h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
		h.Put(data+"/standby.signal", "")
		h.Put(data+"/global/pg_control", "")
		h.Put(data+"/pg_wal/archive_status/x", "")
		h.Say("Database system identifier:           "+archivedSystem+"\nDatabase cluster state:               shut down\nMin recovery ending loc's timeline:   20\n", "/usr/lib/postgresql/17/bin/pg_controldata")
		h.Fail(1, "", program.Argv(archive.GetWAL())...)
		h.Say("00000015.history 00000016.history 00000017.history 00000018.history 00000019.history 0000001A.history 0000001B.history 0000001C.history", "pgbackrest", "repo-ls")
		admitted := 0 // roles that get the current passwords
		h.Answer(func(c modules.Command) (string, error) {
			switch text := string(c.Stdin); {
			case strings.Contains(text, "pg_is_in_recovery"):
				return "false", nil
			case strings.Contains(text, "has_function_privilege"):
				return "true", nil
			case strings.Contains(text, "CREATE ROLE"):
				admitted++
			}
			return "{}", nil
		}, "/usr/lib/postgresql/17/bin/psql")
		h.Answer(func(c modules.Command) (string, error) {
			h.SetUnit(modules.Unit{Name: "pgrun-restore.service", LoadState: "loaded", ActiveState: "active"})
			if !strings.Contains(strings.Join(c.Argv, " "), "recovery_target_timeline=20") || h.Content(data+"/standby.signal") != "" {
				t.Errorf("%v", c.Argv)
			}
			return "", nil
		}, "systemd-run")
		store.Put("/service/orders/sync", `{"leader":"db9"}`, 0)
		store.Put("/service/orders/config", `{"ttl":30}`, 0)
		if err := do("lead-again"); err != nil || !runs() {
			t.Errorf("does not lead: %v", err)
		}
		if revived := strings.Contains(h.Log(), "systemd-run"); revived != (replaced == "true") || revived && admitted != 3 {
			t.Errorf("replaced: %s, on a timeline of its own: %t, with %d roles", replaced, revived, admitted)
		}
		for _, action := range []string{"rejoin", "forget-restore"} {
			if err := do(action); err != nil {
				t.Errorf("%s: %v", action, err)
			}
		}
		want := map[string]string{"true": "/service/orders/config", "false": "/service/orders/config /service/orders/sync"}[replaced]
		if got := strings.Join(store.Keys(), " "); got != want {
			t.Errorf("etcd still has %s, want %s", got, want)
		}
	}
}

// Without the archive, acknowledged commits could be lost.
func TestUndoWithoutTheArchive(t *testing.T) {
	for without, refused := range map[string]bool{"": true, "archive": false} {
		c, _, h := restoreFixture(t,
			`{"host":"db9","last":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":true}`)
		h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
		h.Fail(103, "unable to connect", "pgbackrest", "info")
		c.Given = map[string]string{"without": without}
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		if err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target); runner.IsRefused(err) != refused {
			t.Errorf("without %q: %v", without, err)
		}
		if refused {
			continue
		}
		if got := strings.Join(steps.Warnings(), "\n"); !strings.Contains(got, "accepted by -e without=archive") {
			t.Errorf("the loss is not named: %q", got)
		}
		// The lost host may return, so this one must not reuse a timeline number that it has used.
		const data = "/var/lib/postgresql/17/orders"
		h.Put(data+"/global/pg_control", "")
		h.Put(data+"/pg_wal/archive_status/x", "")
		h.Say("Database system identifier:           7\nMin recovery ending loc's timeline:   2\n", "/usr/lib/postgresql/17/bin/pg_controldata")
		_ = c.Action(t, "db1", "pgbackrest", "lead-again").Do(t.Context(), target) // the recovery cannot begin here
		if h.Content(data+"/pg_wal/0000000A.history") == "" || !strings.Contains(h.Log(), "restore_command=/bin/false") {
			t.Errorf("takes the next timeline:\n%s", h.Log())
		}
	}
}

// If the restoring member is lost before it has replaced the data, etcd knows which members may be promoted. The
// operator need not edit the inventory in an emergency.
func TestUndoWithoutAMember(t *testing.T) {
	for _, x := range []struct {
		sync, leads, lost string
		undone, ended     string
	}{
		{`{"leader":"db2","sync_standby":"db1"}`, "primary", "db2", "", ""},
		{`{"leader":"db2"}`, "replica", "db2", "", "db2 may have the latest writes"},
		{`{}`, "primary", "db2", "db2 cannot be reached", ""},
		{`{"leader":"db9"}`, "replica", "db9", "", ""}, // it is no longer in the inventory
	} {
		c, store, h := restoreFixture(t, `{"host":"`+x.lost+
			`","target":"all that was archived","began":"2026-11-20T10:00:00Z","led":true}`)
		c.Failed = []string{x.lost}
		h.Say(full, "pgbackrest", "info")
		store.Put("/service/orders/sync", x.sync, 0)
		h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			if strings.Contains(r.URL, "10.0.0.12") && x.lost == "db2" {
				return nil, syscall.EHOSTUNREACH
			}
			role := x.leads
			if store.Value("/service/orders/sync") == "" {
				role = "primary"
			}
			return &modules.Response{Status: 200, Body: []byte(`{"role":"` + role + `","state":"running"}`)}, nil
		})
		expect := func(action, want string) {
			target, steps := c.Target(t, "db1", "pgbackrest", h, false)
			synctest.Test(t, func(t *testing.T) {
				err := c.Action(t, "db1", "pgbackrest", action).Do(t.Context(), target)
				if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
					t.Errorf("%s with %s: %v, want %q\n%s", action, x.sync, err, want, steps)
				}
			})
		}
		if expect("undo", x.undone); x.undone != "" {
			continue
		}
		expect("lead-again", "")
		expect("rejoin", "")
		expect("forget-restore", x.ended)
	}
}

// The first member waits for the one that stopped after it.
func TestLastStoppedMemberStartsFirst(t *testing.T) {
	c, _, h := restoreFixture(t,
		`{"host":"db9","last":"db2","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`)
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	err := c.Action(t, "db1", "pgbackrest", "lead-again").Do(t.Context(), target)
	if unit, failed := h.Unit(t.Context(), "patroni.service"); err != nil || failed != nil || unit.Running() {
		t.Errorf("%v, %v, %+v", err, failed, unit)
	}
}

// While the restoring host exists, the data that it restored stays.
func TestRestoreThatReplacedTheData(t *testing.T) {
	c, _, h := restoreFixture(t,
		`{"host":"db2","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":true}`)
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target); !runner.IsRefused(err) {
		t.Errorf("undone: %v", err)
	}
}

// Without the markers, restore.yml would restore the data again and find the destination occupied. So they are removed
// last.
func TestUndoThatWasInterrupted(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders"
	c, _, h := restoreFixture(t, `{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`)
	h.Put(data+"/PG_VERSION", "restored")
	h.Put(data+".before-20261120-100000/PG_VERSION", "former")
	h.Put(data+".restored.copied", "yes")
	h.Answer(func(modules.Command) (string, error) { return "", syscall.EIO }, "mv")
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target); err == nil || h.Content(data+".restored.copied") != "yes" {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

// An undo can also be interrupted while it removes the markers. Data that was replayed once would not stop at the
// target again, and freshly copied data has not been replayed.
func TestRestoreAfterHalfAnUndo(t *testing.T) {
	const restored = "/var/lib/postgresql/17/orders.restored"
	moment := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	c, _, h := restoreFixture(t, `{"host":"db1","target":"`+moment+`","began":"2026-11-20T10:00:00Z"}`)
	makeLeader(h, 50*time.Hour)
	c.Given = map[string]string{"time": moment}
	h.Put(restored+"/PG_VERSION", "17")
	for _, stage := range []string{"copied", "replayed", "promoted"} {
		h.Put(restored+"."+stage, "yes")
	}
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target)
	if first := strings.Index(h.Log(), ".copied"); err != nil || first < 0 || first > strings.Index(h.Log(), ".replayed") {
		t.Errorf("%v\n%s", err, h.Log())
	}
	h.Put(restored+".replayed", "yes")
	h.Put(restored+".promoted", "yes")
	h.Say("", "pgbackrest", "restore")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	target, steps := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target); err != nil || !strings.Contains(h.Log(), "postgres /usr/lib/postgresql/17/bin/postgres") || h.Content(restored+".promoted") != "" {
		t.Errorf("%v\n%s\n%s", err, steps, h.Log())
	}
}

// An undo starts all members, whichever of them may become the leader. While the one with the newest data recovers,
// another could be promoted without that data.
func TestUndoStartsAllMembers(t *testing.T) {
	for state, starts := range map[string]bool{"running": true, "starting": false} {
		c, _, h := restoreFixture(t,
			`{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z","led":true}`)
		h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
			return &modules.Response{Status: 200, Body: []byte(`{"role":"replica","state":"` + state + `"}`)}, nil
		})
		h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		synctest.Test(t, func(t *testing.T) {
			if err := c.Action(t, "db1", "pgbackrest", "lead-again").Do(t.Context(), target); (err == nil) != starts {
				t.Errorf("%s: %v\n%s", state, err, steps)
			}
		})
	}
}

// A restore that resumes a half rollback may find no server running that could tell the roles again.
func TestSavedRolesLastUntilTheRollbackEnds(t *testing.T) {
	const saved = restoredData + ".roles"
	r := newRestoreHost(t, anHourAgo())
	if err := r.runActions("prepare", "undo"); err != nil || r.Content(saved) == "" {
		t.Fatalf("after the first step, the roles are %q: %v", r.Content(saved), err)
	}
	if err := r.runActions("forget-restore"); err != nil || r.Content(saved) != "" {
		t.Errorf("after the last step, the roles are %q: %v", r.Content(saved), err)
	}
}

package pgbackrest_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

func refuseConnection(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED }

// The leader stops last. If it is lost then, its last commits are only in the archive, even if it has not replaced its
// data yet.
func TestUndoNeedsTheArchiveOfALostLeader(t *testing.T) {
	for without, refused := range map[string]bool{"": true, "archive": false} {
		c, _, h := restoreFixture(t, `{"host":"db9","last":"db1","target":"all that was archived","led":true,"halted":true}`)
		h.Handle("GET", "*", refuseConnection)
		h.Fail(103, "unable to connect", "pgbackrest", "info")
		c.Given = map[string]string{"without": without}
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target)
		if reported := strings.Contains(strings.Join(steps.Warnings(), "\n"),
			"writes of db9"); runner.IsRefused(err) != refused || reported == refused {
			t.Errorf("without %q: %v, %q", without, err, steps.Warnings())
		}
	}
}

// The member that stopped last, db2, may have lagged.
func TestUndoStartsTheNewestDataFirst(t *testing.T) {
	type member struct{ timeline, replayed, received, tags string }
	for name, x := range map[string]struct {
		db1  member
		want string
	}{
		"the same":               {member{"2", "0/D001210", "", ""}, "db2"},
		"more":                   {member{"2", "0/E000FB0", "", ""}, "db1"},
		"more, and not replayed": {member{"2", "0/C000000", "rmgr: Transaction tx: 7, lsn: 0/0D001210, prev 0/0D0011D0, desc: COMMIT", ""}, "db1"},
		"a former timeline":      {member{"1", "0/E000FB0", "", ""}, "db2"},
		"it may not lead":        {member{"2", "0/E000FB0", "", "nofailover: true"}, "db2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t,
				`{"host":"db9","last":"db2","target":"all that was archived","led":true,"replaced":true}`)
			h.Handle("GET", "*", refuseConnection)
			h.Say(full, "pgbackrest", "info")
			h.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
			members := map[string]member{"db1": x.db1, "db2": {"2", "0/D001210", "", ""}}
			for host, m := range members {
				h.Put("/etc/patroni/config.yml", "tags: {"+m.tags+"}\n")
				h.Say("Database system identifier: "+archivedSystem+"\nLatest checkpoint location: 0/3000028\nMinimum recovery ending location: "+m.replayed+
					"\nMin recovery ending loc's timeline: "+m.timeline+"\n", "/usr/lib/postgresql/17/bin/pg_controldata")
				h.Say(m.received, "sh")
				target, _ := c.Target(t, host, "pgbackrest", h, false)
				if err := c.Action(t, host, "pgbackrest", "undo").Do(t.Context(), target); err != nil {
					t.Fatal(err)
				}
			}
			for host := range members {
				target, steps := c.Target(t, host, "pgbackrest", h, false)
				err := c.Action(t, host, "pgbackrest", "lead-again").Do(t.Context(), target) // the recovery cannot begin here
				if strings.Contains(steps.String(), "PostgreSQL has stopped") != (host == x.want) {
					t.Errorf("%s: %s: %v, want %s first\n%s", name, host, err, x.want, steps)
				}
			}
		})
	}
}

// A skipped member would be rewound, and lose the WAL that only it has.
func TestUndoRefusesDataOfUnknownAge(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db9","last":"db2","target":"all that was archived","led":true}`)
	h.Handle("GET", "*", refuseConnection)
	h.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
	h.Put("/etc/patroni/config.yml", "tags: {}\n")
	h.Fail(1, "Input/output error", "/usr/lib/postgresql/17/bin/pg_controldata")
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "undo").Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), "may have the newest data") {
		t.Error(err)
	}
}

// Clients write to the restored data before the others have copied it.
func TestUndoReportsWritesToRestoredData(t *testing.T) {
	for _, x := range []struct{ action, host, replaced string }{
		{"undo", "db2", "true"}, {"restorable", "db9", "true"}, {"undo", "db9", "true"},
		{"undo", "db9", "false"}, // after an interrupted undo
	} {
		c, store, h := restoreFixture(t, `{"host":"`+x.host+
			`","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":`+x.replaced+`}`)
		store.Put("/pgrun/orders/restored", `[{"began":"2026-11-20T10:00:00Z","at":"2026-11-20T10:30:00Z"}]`, 0)
		h.Handle("GET", "*", refuseConnection)
		h.Say(full, "pgbackrest", "info")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", x.action).Do(t.Context(), target)
		if said := fmt.Sprint(err, steps.Warnings()); !strings.Contains(said, "loses all that clients wrote to the restored data on "+x.host+" since 2026-11-20T10:30:00Z") {
			t.Errorf("%+v: %s", x, said)
		}
	}
}

// restore.yml refuses to continue without the restoring host.
func TestUndoIsAdvisedWithoutTheHost(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db9","target":"all that was archived","replaced":true}`)
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := restorestate.Look(t.Context(), h.Send, target.View); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "restore-undo.yml") {
		t.Error(err)
	}
}

package pgbackrest_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

const formerWAL = "/var/lib/postgresql/17/orders/pg_wal/"

// pgBackRest overwrites history files. Without the real one, the WAL that the lost host archived could not be
// recovered.
func TestUndoKeepsArchivedHistories(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db9","last":"db1","target":"all that was archived","replaced":true}`)
	h.Handle("GET", "*", refuseConnection)
	h.Say(full, "pgbackrest", "info")
	h.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
	h.Put(formerWAL+"archive_status/x", "")
	h.Say("Database system identifier: "+archivedSystem+"\nMin recovery ending loc's timeline: 2\n", "/usr/lib/postgresql/17/bin/pg_controldata")
	h.Answer(func(c modules.Command) (string, error) {
		if !slices.Contains(c.Argv, "00000003.history") {
			return "", &modules.ExitError{Argv: c.Argv, Code: 1}
		}
		h.Put(c.Argv[len(c.Argv)-1], "real")
		return "", nil
	}, program.Argv(archive.GetWAL())...)
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	err := c.Action(t, "db1", "pgbackrest", "lead-again").Do(t.Context(), target) // the recovery cannot begin here
	if h.Content(formerWAL+"00000003.history") != "real" || !strings.Contains(h.Content(formerWAL+"00000004.history"), "given up") {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

// A starting member permanently follows the newest timeline in the archive, even a skipped one.
func TestUndoWaitsForTheLeadersHistory(t *testing.T) {
	for after, warns := range map[time.Duration]bool{20 * time.Second: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t, `{"host":"db9","last":"db1","target":"all that was archived"}`)
			makeLeader(h, time.Hour)
			h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
			h.Put(formerWAL+"archive_status/0000000B.history.ready", "")
			h.Say("Database system identifier: "+archivedSystem+"\n", "/usr/lib/postgresql/17/bin/pg_controldata")
			began := time.Now()
			h.Answer(func(modules.Command) (string, error) {
				if time.Since(began) < after {
					return "", nil
				}
				return "0000000B.history\n", nil
			}, "pgbackrest", "repo-ls")
			target, steps := c.Target(t, "db1", "pgbackrest", h, false)
			err := c.Action(t, "db1", "pgbackrest", "lead-again").Do(t.Context(), target)
			if err != nil || time.Since(began) < 20*time.Second || (len(steps.Warnings()) > 0) != warns {
				t.Errorf("archived after %s: %v after %s, %q", after, err, time.Since(began), steps.Warnings())
			}
		})
	}
}

func TestUndoReportsMemberThatDoesNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, h := restoreFixture(t, `{"host":"db9","last":"db1","target":"all that was archived"}`)
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			if strings.Contains(r.URL, "10.0.0.11") {
				return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running"}`)}, nil
			}
			return &modules.Response{Status: 200, Body: []byte(`{"role":"replica","state":"starting"}`)}, nil
		})
		target, steps := c.Target(t, "db2", "pgbackrest", h, false)
		if err := c.Action(t, "db2", "pgbackrest", "rejoin").Do(t.Context(), target); err != nil || !strings.Contains(strings.Join(steps.Warnings(), ""), "reinit.yml -e host=db2") {
			t.Errorf("%v, %q", err, steps.Warnings())
		}
	})
}

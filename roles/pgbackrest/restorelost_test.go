package pgbackrest_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// secondLost gives a host the copy of a backup on timeline 1 from the second repository, which no longer responds.
// system and timeline describe the old data.
func secondLost(h *fake.Host, system string, timeline int) {
	const data = "/var/lib/postgresql/17/orders"
	h.Put("/etc/pgbackrest/pgbackrest.conf", "repo1-host=10.0.0.31\nrepo2-host=10.0.0.32\n")
	h.Put(data+".restored/PG_VERSION", "17")
	h.Put(data+".restored.copied", "20261221-010009F")
	h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
	h.Answer(func(c modules.Command) (string, error) {
		if slices.Contains(c.Argv, "--repo=2") {
			return "", &modules.ExitError{Argv: c.Argv, Code: 49, Stderr: "unable to connect"}
		}
		return full, nil
	}, "pgbackrest", "info")
	h.Say("00000002.history\n", "pgbackrest", "repo-ls")
	h.Say("", "pgbackrest", "restore")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	h.Answer(func(c modules.Command) (string, error) {
		const text = "Database system identifier: %s\nDatabase cluster state: shut down\nLatest checkpoint's TimeLineID: %d\n"
		if c.Argv[1] == data {
			return fmt.Sprintf(text, system, timeline), nil
		}
		return fmt.Sprintf(text, archivedSystem, 1), nil
	}, "/usr/lib/postgresql/17/bin/pg_controldata")
}

// The recovery finishes without a repository only if missing WAL would be detected.
func TestRestoreEndsWithoutARepository(t *testing.T) {
	const all, moment = "all that was archived", "2026-11-20T09:00:00Z"
	for _, x := range []struct {
		name, target, system string
		timeline             int
		led, without         bool
	}{
		{"latest", all, archivedSystem, 1, true, true},
		{"after a failover", all, archivedSystem, 2, true, true},
		{"the other one lacks a timeline", all, archivedSystem, 3, true, false},
		{"nobody led", all, archivedSystem, 1, false, false},
		{"new hosts", all, "8", 1, true, false},
		{"a moment", moment, archivedSystem, 1, false, true},
		{"a moment, and the other one lacks a timeline", moment, archivedSystem, 3, true, false},
	} {
		c, _, h := restoreFixture(t, fmt.Sprintf(`{"host":"db1","target":%q,"halted":true,"led":%t}`, x.target, x.led))
		if x.target == moment {
			c.Given = map[string]string{"time": moment}
		}
		secondLost(h, x.system, x.timeline)
		var started string
		h.Answer(func(c modules.Command) (string, error) {
			started = strings.Join(c.Argv, " ")
			return "", syscall.EINTR
		}, "systemd-run")
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "restore").Do(t.Context(), target)
		if started == "" || strings.Contains(started, `"orders" "1" %f`) != x.without {
			t.Errorf("%s: %v\n%s", x.name, err, started)
		}
	}
}

// Another copy can take hours, and the members are down.
func TestRestoreKeepsTheCopyFromALostRepository(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db1","target":"all that was archived","halted":true,"led":true}`)
	secondLost(h, archivedSystem, 1)
	target, steps := c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target); err != nil || strings.Contains(h.Log(), "pgbackrest restore") {
		t.Errorf("%v\n%s", err, steps)
	}
}

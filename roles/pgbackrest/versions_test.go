package pgbackrest_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

func TestUnhealthyBackupsAndAnUpgrade(t *testing.T) {
	holding := func(version string) queries.Listing {
		return queries.Listing{Host: "db1", Value: map[string]string{"pgbackrest": version}}
	}
	for name, x := range map[string]struct {
		peer    queries.Listing
		refused bool
	}{
		"the same version":     {holding("2.55.1-2"), true},
		"an unreachable host":  {queries.Listing{Host: "db1", Unknown: "no route"}, true},
		"a new host elsewhere": {queries.Listing{Host: "lb1"}, true},
		"another version":      {holding("2.56.0-1"), false},
		"a new database host":  {queries.Listing{Host: "db1"}, false},
	} {
		for state, info := range map[string]string{"overdue": overdue(), "no backup": nothing, "unreadable": noAnswer()} {
			c, h := newInventory(t, password), newMachine()
			h.Install(fake.Package{Name: "pgbackrest", Version: "2.55.1-1"})
			h.Say("Normalized form: x\n Next elapse: Mon 2024-01-01 01:00:00 UTC\n Iter. #2: Tue 2024-01-02 01:00:00 UTC\n",
				"systemd-analyze", "calendar")
			h.Say(info, "pgbackrest", "info")
			target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
			target.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Listing, error) {
				return []queries.Listing{x.peer}, nil
			})
			err := c.Action(t, "backup1", "pgbackrest", "ready").Do(t.Context(), target)
			if runner.IsRefused(err) != x.refused || !x.refused && (err != nil || len(steps.Warnings()) != 1) {
				t.Errorf("%s, %s: %v, warnings %q", name, state, err, steps.Warnings())
			}
		}
	}
}

func overdue() string { return strings.ReplaceAll(full, "1797814820", "1700000000") }

func TestUpgradeLeavesANewHostAlone(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
	download := c.Action(t, "backup1", "pgbackrest", "download")
	if offers, err := download.Alike(t.Context(), target.Observer); err != nil || len(offers) > 0 {
		t.Errorf("it is compared with the others: %v, %v", offers, err)
	}
	for _, action := range []runner.Action{c.Action(t, "backup1", "pgbackrest", "ready"), download} {
		if err := action.Do(t.Context(), target); err != nil || h.Log() != "" {
			t.Errorf("%s: %v\n%s", action.Name, err, h.Log())
		}
	}
}

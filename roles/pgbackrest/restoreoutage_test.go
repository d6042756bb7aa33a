package pgbackrest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// planOutage returns the longest outage that an action on db1 plans.
func planOutage(t *testing.T, c roletest.Cluster, h *fake.Host, role, action string) (longest time.Duration) {
	t.Helper()
	target, steps := c.Target(t, "db1", role, h, true)
	if err := c.Action(t, "db1", role, action).Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	for _, planned := range steps.Planned() {
		longest = max(longest, planned.Gap)
	}
	return longest
}

func TestRestoreToNewHostsPlansTheWholeReplay(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	makeLeader(h, time.Hour)
	// The backup copied 32 MB in 17 s, and 4.2 GB of WAL follow it.
	h.Say(strings.NewReplacer(archivedSystem, "7", "0000000000000009", "0000000100000000").Replace(full),
		"pgbackrest", "info")
	if got := planOutage(t, c, h, "pgbackrest", "restorable"); got < 35*time.Minute || got > 40*time.Minute {
		t.Errorf("the outage is %s", got)
	}
}

func TestRestoreWithStoppedMembersAddsNoOutage(t *testing.T) {
	c, _, h := restoreFixture(t, `{"host":"db1","target":"all that was archived","led":true,"halted":true}`)
	h.Put("/proc/self/mountinfo", "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n")
	h.Say(full, "pgbackrest", "info")
	if got := planOutage(t, c, h, "pgbackrest", "restorable"); got != 0 {
		t.Errorf("the outage is %s", got)
	}
	makeLeader(h, time.Hour)
	if got := planOutage(t, c, h, "pgbackrest", "restorable"); got < time.Minute {
		t.Errorf("with the old data in service again, the outage is %s", got)
	}
}

func TestResumedClonePlansItsOutage(t *testing.T) {
	for strict, want := range map[string]time.Duration{"false": time.Minute, "true": runner.EndlessOutage} {
		c, store, h := restoreFixture(t, "")
		c.Given = map[string]string{"from": "shop"}
		makeLeader(h, time.Hour)
		h.Put("/etc/patroni/config.yml", "scope: orders\nnamespace: /service\n")
		store.Put("/service/orders/config", `{"synchronous_mode_strict":`+strict+`}`, 0)
		state := clonestate.State{Host: "db1", From: "shop", Target: "all that was archived", Began: time.Now()}
		if err := state.Open(t.Context(), h, c.Observer(t, "db1", "patroni", h)); err != nil {
			t.Fatal(err)
		}
		if got := planOutage(t, c, h, "patroni", clonestate.Plan); got != want {
			t.Errorf("strict mode %s: the outage is %s, want %s", strict, got, want)
		}
	}
}

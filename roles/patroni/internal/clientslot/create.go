package clientslot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// UntilCreated waits until this leader has the slots.
//
// Bounded: a new slot begins at the end of the WAL, and waits only for open transactions.
func UntilCreated(t *runner.Target, names []string) modules.Module {
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		live, err := member.ReadSlots(ctx, reader, t.Observer)
		if err != nil {
			return "", err
		}
		for _, name := range names {
			if slices.ContainsFunc(live.Slots, func(s member.LiveSlot) bool { return s.Name == name }) {
				continue
			}
			missing := "Patroni has not created the slot " + name + " yet: slot creation waits for open transactions"
			if len(live.Prepared) > 0 {
				missing += fmt.Sprintf(", also for these prepared ones: %s", live.Prepared.Advice())
			}
			return missing, nil
		}
		return "", nil
	}
	return modules.Until{Name: "the leader has the permanent slots", Met: met, Failed: slotFailed()}
}

var slotFailure = regexp.MustCompile(`Failed to create (logical|physical) replication slot`)

// slotFailed returns a function that aborts a wait for slots once Patroni has logged the same creation failure twice
// since the first poll.
func slotFailed() func(context.Context, modules.Reader) error {
	var first time.Time
	return func(ctx context.Context, r modules.Reader) error {
		if first.IsZero() {
			first = time.Now()
		}
		lines := slices.DeleteFunc(journald.Read(ctx, r, conf.Unit, first), func(line string) bool {
			return !slotFailure.MatchString(line)
		})
		if len(lines) == 0 || !slices.Contains(lines[:len(lines)-1], lines[len(lines)-1]) {
			return nil
		}
		return modules.Hopeless(modules.Hint(errors.New(lines[len(lines)-1]),
			"pgrun knows no fix for this; Patroni retries in every HA loop, until the slot has \"state: absent\""))
	}
}

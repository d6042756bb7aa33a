package patroni

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// refuseObjects refuses in the checks, on the leader, slots and databases that it could not create.
func (r *Role) refuseObjects(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	if n, _ := rest.Of(t.Host).Node(ctx, t); !n.TakesWrites() || !n.Up() {
		return nil
	}
	if err := pg.RefuseUncreatable(ctx, t, server(t.Observer)); err != nil {
		return err
	}
	if len(r.Slots) == 0 {
		return nil
	}
	live, err := readSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	return r.refuseSlots(ctx, t, live)
}

// refuseSlots refuses the slots that Patroni would drop, or try to create for ever.
func (r *Role) refuseSlots(ctx context.Context, t *runner.Target, live liveSlots) error {
	refusals := []error{r.refuseOtherSlot(live)}
	pg := postgresSection(t.View)
	for _, name := range r.missingSlots(live) {
		s := r.Slots[name].complete()
		if s.Type != slotLogical {
			continue
		}
		if !slices.Contains(slices.Concat(live.Databases, pg.DatabaseNames()), s.Database) {
			refusals = append(refusals, runner.Refuse("patroni.slots.%s names the database %s, which neither the "+
				"inventory nor the cluster has: write it in postgres.databases, or correct the name", name, s.Database))
		}
		if s.Plugin == defaultPlugin {
			continue
		}
		lacks, err := pg.PluginLacks(ctx, t, server(t.Observer), s.Plugin)
		if err != nil {
			return err
		}
		if len(lacks) > 0 {
			refusals = append(refusals, runner.Refuse("patroni.slots.%s has the plugin %s, which PostgreSQL would not "+
				"load: %s", name, s.Plugin, strings.Join(lacks, ", and ")))
		}
	}
	return errors.Join(refusals...)
}

// missingSlots names the slots of the inventory that a server does not have.
func (r *Role) missingSlots(live liveSlots) []string {
	return slices.DeleteFunc(sortedNames(r.Slots), func(name string) bool {
		return r.Slots[name].State == slotAbsent ||
			slices.ContainsFunc(live.Slots, func(s liveSlot) bool { return s.Name == name })
	})
}

// slotFaults are those of a leader that lacks a permanent slot, or whose slot has lost its WAL.
func (r *Role) slotFaults(ctx context.Context, o *runner.Observer, node rest.Node) ([]string, error) {
	if len(r.Slots) == 0 || !node.TakesWrites() || !node.Up() {
		return nil, nil
	}
	live, err := readSlots(ctx, o, o)
	if err != nil {
		return nil, err
	}
	var faults []string
	for _, name := range r.missingSlots(live) {
		faults = append(faults,
			"the leader lacks the permanent slot "+name+": run site.yml, which creates it or says why not")
	}
	return append(faults, r.lostSlots(live)...), nil
}

// awaitOwnSlots waits on a new replica for the logical slots, which Patroni copies by one more restart. If they do
// not come, a switchover says why.
func (r *Role) awaitOwnSlots(ctx context.Context, t *runner.Target) error {
	logical := func(name string) bool { return r.Slots[name].complete().Type == slotLogical }
	if r.tags().NoFailover || !slices.ContainsFunc(r.missingSlots(liveSlots{}), logical) {
		return nil
	}
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		live, err := readSlots(ctx, reader, t.Observer)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(r.missingSlots(live), logical) {
			return "Patroni has not copied them yet", nil
		}
		missing, _, err := membership(ctx, reader, t.View)
		return missing, err
	}
	return t.Ensure(ctx, modules.Until{Name: "this host has the logical slots", Met: met, Optional: true})
}

// lostSlots says what to do about each permanent slot whose WAL is gone.
func (r *Role) lostSlots(live liveSlots) []string {
	var list []string
	for _, has := range live.Slots {
		if s, declared := r.Slots[has.Name]; declared && s.State != slotAbsent && has.Lost {
			list = append(list, "the slot "+has.Name+" has lost its WAL (max_slot_wal_keep_size), so its client needs "+
				"a new copy: run site.yml with state: absent for it, and then without")
		}
	}
	return list
}

var slotFailure = regexp.MustCompile(`Failed to create (logical|physical) replication slot`)

// slotFailed ends a wait for slots when Patroni has failed to create one, twice since the first look.
func slotFailed() func(context.Context, modules.Reader) error {
	var first time.Time
	return func(ctx context.Context, r modules.Reader) error {
		if first.IsZero() {
			first = time.Now()
		}
		lines := slices.DeleteFunc(journal.Read(ctx, r, conf.Unit, first), func(line string) bool {
			return !slotFailure.MatchString(line)
		})
		if len(lines) == 0 || !slices.Contains(lines[:len(lines)-1], lines[len(lines)-1]) {
			return nil
		}
		return modules.Hopeless(modules.Hint(errors.New(lines[len(lines)-1]),
			"remove the cause, or write state: absent for the slot: Patroni tries again in every loop"))
	}
}

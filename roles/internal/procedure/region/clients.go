package region

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/runner"
)

// A logical slot captures only changes made after its creation, and it can be created only after the promotion. The
// member to be promoted therefore blocks clients in pg_hba.conf until the slots exist. Both Patroni, when it starts the
// server, and site.yml rewrite that file, which removes the block.

// suspendedPrefix comments out a line of pg_hba.conf while clients are blocked.
const suspendedPrefix = "#pgrun: suspended for a promotion# "

func hbaPath(v *runner.View) string { return member.Paths(v).Data + "/pg_hba.conf" }

// blockClients keeps clients out of the server during a promotion.
func (j *job) blockClients(ctx context.Context) error {
	if len(j.region.LogicalSlots) == 0 && !standbykit.MayReindex(j.View) {
		return nil
	}
	return j.Ensure(ctx, procedure.Do("block clients", func(ctx context.Context, h modules.Host) error {
		err := suspendRules(ctx, h, j.View)
		if standbykit.MayReindex(j.View) {
			return err // a write to a wrongly sorted index is worse than a longer outage
		}
		if err != nil {
			// Only warn: the source is stopping or lost, and clients are waiting for the promotion.
			j.Warn("clients of %s may write before its logical slots exist: %v", j.Host.Name, err)
		}
		return nil
	}))
}

// suspendRules disables the pg_hba.conf rules and terminates the sessions of all database roles except Patroni's.
func suspendRules(ctx context.Context, h modules.Host, v *runner.View) error {
	text, err := h.ReadFile(ctx, hbaPath(v), 0)
	if err != nil {
		return err
	}
	own := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser}
	var rules strings.Builder
	for line := range strings.Lines(string(text)) {
		const user = 2
		if f := strings.Fields(line); len(f) > user && !strings.HasPrefix(line, "#") && !slices.Contains(own, f[user]) {
			rules.WriteString(suspendedPrefix)
		}
		rules.WriteString(line)
	}
	// The postmaster reads the file a moment after the signal.
	endSessions := `SELECT pg_catalog.pg_sleep(0.2);
SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'
    AND usename OPERATOR(pg_catalog.<>) ALL ('{` + strings.Join(own, ",") + `}'::pg_catalog.name[]);
`
	return loadRules(ctx, h, v, rules.String(), endSessions)
}

// unblockClients undoes blockClients, even if the clients were blocked by an earlier run.
func unblockClients(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, hbaPath(t.View), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !strings.Contains(string(text), suspendedPrefix) {
		return nil
	}
	return t.Ensure(ctx, procedure.Do("unblock clients", func(ctx context.Context, h modules.Host) error {
		return loadRules(ctx, h, t.View, strings.ReplaceAll(string(text), suspendedPrefix, ""), "")
	}))
}

// loadRules writes pg_hba.conf. If the server is running, it reloads the server and then runs the script.
func loadRules(ctx context.Context, h modules.Host, v *runner.View, rules, then string) error {
	err := h.WriteFile(ctx, modules.Content{Path: hbaPath(v), Data: []byte(rules),
		Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600}})
	if err != nil {
		return err
	}
	port, err := patronikit.ListensOn(ctx, h, member.Paths(v).Data)
	if err != nil {
		return err
	}
	if port == "" {
		return nil
	}
	script := member.Server(v).Script(ctx, h, "postgres", "SELECT pg_catalog.pg_reload_conf();\n"+then, nil)
	_, err = h.Exec(ctx, script.Command())
	return err
}

// finishPromotion creates the objects that clients need on the new primary, and then unblocks the clients. It unblocks
// them even if creating the objects fails, because the promotion cannot be rolled back and no other server accepts
// writes.
func (j *job) finishPromotion(ctx context.Context) error {
	if err := j.reindexAll(ctx); err != nil {
		return err // clients stay blocked, or they would write to wrongly sorted indexes
	}
	failed := j.prepareForClients(ctx)
	return errors.Join(failed, unblockClients(ctx, j.Target))
}

func (j *job) prepareForClients(ctx context.Context) error {
	if err := j.createSlots(ctx); err != nil {
		return err
	}
	j.region.Run.outcome.isCompared = true
	j.region.Run.outcome.failure = j.compareOutcome(ctx)
	if _, is := standbykit.Foreign(j.View); !is {
		return nil // the source created these objects, and they were replicated
	}
	return j.region.OwnObjects(ctx, j.Target)
}

// slotTimeout is how long clients wait for the slots. Only a prepared transaction can delay their creation.
const slotTimeout = 30 * time.Second

// createSlots has Patroni create the permanent logical slots.
//
// Bounded: a new slot waits only for open transactions, and clients are blocked.
func (j *job) createSlots(ctx context.Context) error {
	if len(j.region.LogicalSlots) == 0 {
		return nil
	}
	live, err := member.ReadSlots(ctx, j, j.Observer)
	if err != nil {
		return err
	}
	declared := settings.Map{}
	for _, slot := range j.region.LogicalSlots {
		if live.Logical && slices.Contains(live.Databases, slot.Database) { // otherwise Patroni would retry forever
			declared[slot.Name] = settings.Map{"type": slot.Type, "database": slot.Database, "plugin": slot.Plugin}
			j.region.Run.outcome.slots = append(j.region.Run.outcome.slots,
				census.Slot{Name: slot.Name, Database: slot.Database, Plugin: slot.Plugin})
		}
	}
	met := func(ctx context.Context, r modules.Reader) (missing string, err error) {
		if live, err = member.ReadSlots(ctx, r, j.Observer); err != nil {
			return "", err
		}
		return strings.Join(missingSlots(live, member.SortedNames(declared)), ", "), nil
	}
	err = j.Ensure(ctx, j.kit().PatchStep("permanent slots", settings.Map{member.SlotsKey: declared}),
		modules.Until{Name: "the logical slots exist", Met: met, Every: fastPoll, Deadline: slotTimeout, Optional: true})
	if err != nil {
		return err
	}
	for _, slot := range j.region.LogicalSlots {
		if len(missingSlots(live, []string{slot.Name})) == 0 {
			continue
		}
		j.Warn("the slot %s does not exist on %s yet, so its client misses what is written until the slot is created: "+
			"site.yml creates it or reports why it cannot", slot.Name, j.Host.Name)
		gap := slotgap.Note(slot.Name, "the promotion of "+j.Cluster)
		if err := j.Ensure(ctx, j.kit().PatchStep("the record of the gap in the slot "+slot.Name, gap)); err != nil {
			return err
		}
	}
	return nil
}

func missingSlots(live member.LiveSlots, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(live.Slots, func(s member.LiveSlot) bool { return s.Name == name })
	})
}

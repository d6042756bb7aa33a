package clientslot

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/runner"
)

// AwaitDrop waits until Patroni or the watch has dropped a slot that is no longer declared, so that the next run
// creates a new one. It then forgets the slot's gap. A slot that is in use stays, with its gap.
//
// Bounded: Patroni drops the slot in its next HA loop.
func AwaitDrop(ctx context.Context, t *runner.Target, kit patronikit.Kit, name string) error {
	var slot member.LiveSlot
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		live, err := member.ReadSlots(ctx, r, t.Observer)
		if err != nil {
			return "", err
		}
		if slot = live.Find(name); slot.Name == "" || slot.IsActive {
			return "", nil
		}
		return "Patroni has not dropped it yet", nil
	}
	if _, err := met(ctx, t); err != nil {
		return err
	}
	wait := modules.Until{Name: "the slot " + name + " is dropped", Met: met, Deadline: 3 * kit.Loop, Optional: true}
	if slot.Name != "" && !t.Check {
		if err := t.Ensure(ctx, wait); err != nil {
			return err
		}
	}
	if slot.Name != "" && (slot.IsActive || !t.Check) {
		t.Warn("the slot %s stays while a client uses it or Patroni is paused. Stop its client, and run this again", name)
		return nil
	}
	return t.Ensure(ctx, ForgetGap(t, kit, name))
}

// DropUndeclared returns the step, if any, that drops an unused logical slot which is not permanent.
func DropUndeclared(t *runner.Target, slot member.LiveSlot) []modules.Module {
	if slot.Type != member.Logical || slot.IsActive {
		return nil
	}
	drop := func(ctx context.Context, h modules.Host) error {
		const sql = "SELECT pg_catalog.pg_drop_replication_slot(:'slot');\n"
		script := member.Server(t.View).Script(ctx, h, "postgres", sql, map[string]string{"slot": slot.Name})
		_, err := h.Exec(ctx, script.Command())
		return err
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		shared, err := rest.Of(t.Host).Config(ctx, r)
		if declared, _ := shared[member.SlotsKey].(map[string]any); err != nil || declared[slot.Name] != nil {
			return nil, err
		}
		return &modules.Change{Summary: "dropped", Label: modules.VerbDrop.Of("the slot " + slot.Name), Apply: drop}, nil
	}
	return []modules.Module{modules.Func{Name: "slot " + slot.Name, Find: find}}
}

// ForgetGap returns the step that ends the fault slot-gap for a slot.
func ForgetGap(t *runner.Target, kit patronikit.Kit, slot string) modules.Module {
	name := "the record of the gap in the slot " + slot
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		shared, err := rest.Of(t.Host).Config(ctx, r)
		if slotgap.FindCause(shared, slot) == "" {
			return nil, err
		}
		return &modules.Change{Summary: "removed", Label: modules.VerbRemove.Of(name),
			Apply: func(ctx context.Context, h modules.Host) error {
				return kit.PatchConfig(ctx, h, slotgap.Forget(slot))
			}}, nil
	}}
}

// DropCopies drops the permanent slots on a replica that has been tagged nofailover. Patroni no longer advances them
// there, and ignore_slots keeps it from dropping them.
func DropCopies(ctx context.Context, t *runner.Target) error {
	node, _ := rest.Of(t.Host).Node(ctx, t) // the diagnosis reports a member that does not respond
	if !node.Up() || node.HoldsLock() || node.TakesWrites() || !rest.On(node.Tags["nofailover"]) {
		return nil
	}
	shared, _ := rest.Of(t.Host).Config(ctx, t)
	kept := settings.ListKeptSlots(shared)
	if len(kept) == 0 {
		return nil
	}
	live, err := member.ReadSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, slot := range live.Slots {
		if slices.Contains(kept, slot.Name) && !slot.IsActive {
			steps = append(steps, dropCopy(t.View, slot.Name))
		}
	}
	return t.Ensure(ctx, steps...)
}

func dropCopy(v *runner.View, slot string) modules.Module {
	const drop = "SELECT pg_catalog.pg_drop_replication_slot(:'slot') WHERE pg_catalog.pg_is_in_recovery();\n"
	const why = "this member is tagged nofailover"
	return modules.Always("slot "+slot, modules.Change{
		Summary: why, Label: modules.VerbDrop.Of("the copy of the slot " + slot).Because(why),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, member.Server(v).Script(ctx, h, "postgres", drop, map[string]string{"slot": slot}).Command())
			return err
		},
	})
}

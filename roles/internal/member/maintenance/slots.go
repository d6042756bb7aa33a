package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/runner"
)

// readClientSlots returns this host's replication slots that are used by clients rather than members. The first result
// holds the permanent slots, which the dynamic configuration declares. The second holds the other slots, which a
// change of the leader loses.
func readClientSlots(ctx context.Context, o *runner.Observer) (permanent, others []member.LiveSlot, err error) {
	live, err := member.ReadSlots(ctx, o, o)
	if err != nil {
		return nil, nil, err
	}
	noClients := func(s member.LiveSlot) bool { return s.Lost || member.OwnsSlot(o.View, s.Name) }
	slots := slices.DeleteFunc(live.Slots, noClients)
	if len(slots) == 0 {
		return nil, nil, nil
	}
	shared, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	declared, _ := shared[member.SlotsKey].(map[string]any)
	for _, s := range slots {
		if _, is := declared[s.Name]; is {
			permanent = append(permanent, s)
		} else if !settings.FindImportSlots(shared).HasTableSync(s) { // an import copies that table again
			others = append(others, s)
		}
	}
	return permanent, others, nil
}

// refuseLosingSlots refuses maintenance on the leader if a logical slot would be lost.
func (w Work) refuseLosingSlots(ctx context.Context, o *runner.Observer) error {
	_, others, err := readClientSlots(ctx, o)
	if err != nil {
		return err
	}
	var names, declarations []string
	for _, s := range others {
		if s.Type == member.Logical && !slices.Contains(w.LoseSlots, s.Name) {
			names = append(names, s.Name)
			declarations = append(declarations, fmt.Sprintf("%s: %s", s.Name, s.Declaration()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return runner.Refusing("%s is the leader and has logical slots that are not permanent: %s", o.Host.Name,
		strings.Join(names, ", ")).
		Because("they would be lost, and their clients would miss changes").
		Next("to keep them, set `patroni: {slots: {%s}}` and run `pgrun site.yml`", strings.Join(declarations, ", ")).
		Next("or, to accept their loss, add -e '{patroni: {lose_slots: [%s]}}'", strings.Join(names, ", "))
}

// keepSlots runs before a switchover. It warns about the slots that will be lost, and waits until the successor has the
// permanent ones.
func (w Work) keepSlots(ctx context.Context, t *runner.Target, successor string) error {
	permanent, others, err := readClientSlots(ctx, t.Observer)
	if err != nil {
		return err
	}
	for _, s := range others {
		t.Warn("the %s slot %s on %s is not permanent, so a switchover loses it. If a client still needs it, add it "+
			"to patroni.slots. Never add the slot of a removed member", s.Type, s.Name, t.Host.Name)
	}
	if err := w.recordLostSlots(ctx, t); err != nil {
		return err
	}
	if len(permanent) == 0 {
		return nil
	}
	return t.Ensure(ctx, w.SlotsCopied(t, successor, true))
}

// recordLostSlots keeps a lost permanent slot a fault across a switchover. The successor may have no copy of it, and
// Patroni would then create the slot at the end of the WAL.
func (w Work) recordLostSlots(ctx context.Context, t *runner.Target) error {
	published, _ := rest.PublishedBy(t.Host)
	declared := strings.Fields(published.LogicalSlots)
	if len(declared) == 0 {
		return nil
	}
	live, err := member.ReadSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, slot := range declared {
		if live.Find(slot).Lost {
			name := "the record of the gap in the slot " + slot
			steps = append(steps, modules.Always(name, modules.Change{
				Summary: "the slot has lost its WAL", Label: modules.VerbCreate.Of(name),
				Apply: func(ctx context.Context, h modules.Host) error {
					return w.Kit(t).PatchConfig(ctx, h, slotgap.Note(slot, "the loss of its WAL"))
				},
			}))
		}
	}
	return t.Ensure(ctx, steps...)
}

// SlotsCopied waits until the failover candidates, or only the named one, have the leader's permanent logical slots.
// Patroni copies a new slot to a replica after a few HA loops, by restarting the replica. If the all parameter is
// false, replicas that are not streaming are skipped; they copy the slots when they come back.
//
// Gauge: the shutdown, recovery and replay of the replicas that restart.
func (w Work) SlotsCopied(t *runner.Target, named string, all bool) modules.Module {
	const name = "the replicas have the logical slots"
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		permanent, _, err := readClientSlots(ctx, t.Observer)
		if err != nil {
			return nil, err
		}
		permanent = slices.DeleteFunc(permanent, func(s member.LiveSlot) bool { return s.Type != member.Logical })
		if len(permanent) == 0 {
			return nil, nil
		}
		replicas, err := listSuccessors(ctx, reader, t.View, named, all)
		if err != nil {
			return nil, err
		}
		timeout := t.Patience + w.Timing.Loops(4)
		wait := func(ctx context.Context, h modules.Host) error {
			met := func(ctx context.Context, _ modules.Reader) (string, error) {
				return w.findMissingSlot(ctx, h, t, replicas, permanent)
			}
			return modules.Wait(ctx, h, modules.Until{Name: name, Deadline: timeout, Met: met,
				Failed: patronikit.For(t).ReportProgress().AsFailed()})
		}
		return &modules.Change{Summary: "asked", Waits: true, Deadline: timeout + time.Minute, Apply: wait,
			Label: modules.VerbWait.Of("until " + name)}, nil
	}
	return modules.Func{Name: name, Find: find}
}

// listSuccessors returns the replicas that may take over from this host.
func listSuccessors(ctx context.Context, r modules.Reader, v *runner.View, named string, all bool) ([]runner.Peer,
	error) {
	c, err := rest.Of(v.Host).Cluster(ctx, r)
	return slices.DeleteFunc(v.Group("postgres"), func(p runner.Peer) bool {
		m, known := c.Member(p.Name)
		runs := m.State == "streaming" || m.State == "running"
		return !known || m.HoldsLock() || rest.On(m.Tags["nofailover"]) || named != "" && p.Name != named || !all && !runs
	}), err
}

func (w Work) findMissingSlot(
	ctx context.Context, h modules.Host, t *runner.Target, replicas []runner.Peer, slots []member.LiveSlot,
) (string, error) {
	p := w.Probe(t)
	snapshot := rest.TakeSnapshot(ctx, h, t.Group("postgres"))
	for _, replica := range replicas {
		has, err := p.Slots(ctx, h, replica)
		if err != nil {
			return "", fmt.Errorf("cannot read the slots of %s: %w", replica.Name, err)
		}
		for _, s := range slots {
			if !slices.Contains(has, s.Name) {
				return replica.Name + " has not copied the slot " + s.Name, nil
			}
		}
		if !slices.Contains(snapshot.Senders(), rest.Sender{Name: replica.Name, State: "streaming"}) {
			return replica.Name + " is not streaming yet", nil
		}
	}
	return "", nil
}

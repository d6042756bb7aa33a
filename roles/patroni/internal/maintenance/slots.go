package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// leadersSlots returns the slots of clients on this host: those that the dynamic configuration has as permanent,
// and those that it has not. Patroni drops the latter as soon as their client is disconnected.
func leadersSlots(ctx context.Context, o *runner.Observer) (permanent, others []member.LiveSlot, err error) {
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
		} else {
			others = append(others, s)
		}
	}
	return permanent, others, nil
}

// refuseLosingSlots refuses planned work on a leader that would lose a logical slot.
func (w Work) refuseLosingSlots(ctx context.Context, o *runner.Observer) error {
	_, others, err := leadersSlots(ctx, o)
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
	return runner.Refusing("%s leads and has logical slots that are not permanent: %s", o.Host.Name, strings.Join(names, ", ")).
		Because("they would be lost, and their clients would miss changes").
		Next("to keep them, write `patroni: {slots: {%s}}` and run site.yml", strings.Join(declarations, ", ")).
		Next("or, to give them up, add -e '{patroni: {lose_slots: [%s]}}'", strings.Join(names, ", "))
}

// keepSlots comes before a switchover. It names the slots that end with this leader, and waits until its
// successor has the others.
func (w Work) keepSlots(ctx context.Context, t *runner.Target, successor string) error {
	permanent, others, err := leadersSlots(ctx, t.Observer)
	if err != nil {
		return err
	}
	for _, s := range others {
		t.Warn("the %s slot %s on %s is not permanent, so a switchover loses it: patroni.slots keeps a slot",
			s.Type, s.Name, t.Host.Name)
	}
	if len(permanent) == 0 {
		return nil
	}
	return t.Ensure(ctx, w.SlotsCopied(t, successor, true))
}

// SlotsCopied waits until the replicas that could take over have the leader's permanent logical slots, or only the
// named one. A replica gets a new one some loops later, by a restart. Unless all are needed, those that do not
// stream are left out: they copy the slots when they are back.
func (w Work) SlotsCopied(t *runner.Target, named string, all bool) modules.Module {
	const name = "the replicas have the logical slots"
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		permanent, _, err := leadersSlots(ctx, t.Observer)
		if err != nil {
			return nil, err
		}
		permanent = slices.DeleteFunc(permanent, func(s member.LiveSlot) bool { return s.Type != member.Logical })
		if len(permanent) == 0 {
			return nil, nil
		}
		replicas, err := successors(ctx, reader, t.View, named, all)
		if err != nil {
			return nil, err
		}
		within := t.Patience + w.Timing.Loops(4)
		wait := func(ctx context.Context, h modules.Host) error {
			met := func(ctx context.Context, _ modules.Reader) (string, error) {
				return w.lackingSlot(ctx, h, t, replicas, permanent)
			}
			return modules.Wait(ctx, h, modules.Until{Name: name, Deadline: within, Met: met})
		}
		return &modules.Change{Summary: "asked", Waits: true, Deadline: within + time.Minute, Apply: wait}, nil
	}
	return modules.Func{Name: name, Find: find}
}

// successors returns the replicas that may take over from this host.
func successors(ctx context.Context, r modules.Reader, v *runner.View, named string, all bool) ([]runner.Peer, error) {
	c, err := rest.Of(v.Host).Cluster(ctx, r)
	return slices.DeleteFunc(v.Group("postgres"), func(p runner.Peer) bool {
		m, known := c.Member(p.Name)
		runs := m.State == "streaming" || m.State == "running"
		return !known || m.HoldsLock() || rest.On(m.Tags["nofailover"]) || named != "" && p.Name != named || !all && !runs
	}), err
}

func (w Work) lackingSlot(
	ctx context.Context, h modules.Host, t *runner.Target, replicas []runner.Peer, slots []member.LiveSlot,
) (string, error) {
	p := w.Probe(t)
	snapshot := rest.TakeSnapshot(ctx, h, t.Group("postgres"))
	for _, replica := range replicas {
		has, err := p.Slots(ctx, h, replica)
		if err != nil {
			return "", fmt.Errorf("the slots of %s: %w", replica.Name, err)
		}
		for _, s := range slots {
			if !slices.Contains(has, s.Name) {
				return replica.Name + " has not copied the slot " + s.Name + "; see `journalctl -u patroni` there", nil
			}
		}
		if !slices.Contains(snapshot.Senders(), rest.Sender{Name: replica.Name, State: "streaming"}) {
			return replica.Name + " does not stream yet", nil
		}
	}
	return "", nil
}

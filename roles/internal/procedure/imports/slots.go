package imports

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// permanentSlotsStep is a step that only a leader runs.
const permanentSlotsStep = "the import's permanent slots"

// keepOwnSlots creates the slots of reverse replication, such that they survive a failover.
func keepOwnSlots(ctx context.Context, t *runner.Target, work maintenance.Work, p *importstate.Plan) error {
	return newSlotKeeper(t, work, importer.Reverse, p.Databases).keep(ctx)
}

// releaseOwnSlots undoes keepOwnSlots. Patroni drops each slot once it is not in use.
func releaseOwnSlots(ctx context.Context, t *runner.Target, work maintenance.Work, p *importstate.Plan) error {
	return newSlotKeeper(t, work, importer.Reverse, p.Databases).release(ctx)
}

// keepSourceSlots is keepOwnSlots for a source in the inventory, which must have the publications.
func keepSourceSlots(ctx context.Context, t *runner.Target, p *importstate.Plan) error {
	return changeSourceSlots(ctx, t, p, false)
}

// releaseSourceSlots undoes keepSourceSlots. The subscriptions must have stopped.
func releaseSourceSlots(ctx context.Context, t *runner.Target, p *importstate.Plan) error {
	return changeSourceSlots(ctx, t, p, true)
}

// isSourceManaged reports whether the source is another cluster of the inventory.
func isSourceManaged(ctx context.Context, t *runner.Target, s importer.Source) (bool, error) {
	members, err := queries.SlotRequest{Hosts: s.Hosts, Ports: s.Ports}.Send(ctx, t.Controller)
	return len(members) > 0, err
}

func changeSourceSlots(ctx context.Context, t *runner.Target, p *importstate.Plan, isRelease bool) error {
	isManaged, err := isSourceManaged(ctx, t, p.Source)
	if err != nil {
		return err
	}
	if !isManaged {
		return nil
	}
	var answers []consult.Answer[queries.SlotOutcome]
	send := func(ctx context.Context, _ modules.Host) (err error) {
		answers, err = queries.SlotRequest{
			Hosts: p.Source.Hosts, Ports: p.Source.Ports, Databases: p.Databases, IsRelease: isRelease,
		}.Send(ctx, t.Controller)
		return err
	}
	// Bounded: the source's own steps time out, and say why.
	wait := modules.Change{Summary: "its members update their slots", Waits: true, Deadline: time.Hour, Apply: send,
		Label: modules.VerbWait.Of("for the source's members to update their slots")}
	if err := t.Ensure(ctx, modules.Always("the source's Patroni", wait)); err != nil {
		return err
	}
	return reportSourceSlots(ctx, t, answers)
}

// reportSourceSlots fails unless the source's leader has succeeded, and shows its change as a step of this host.
func reportSourceSlots(ctx context.Context, t *runner.Target, answers []consult.Answer[queries.SlotOutcome]) error {
	var failures []string
	for _, a := range answers {
		switch state := runner.State(a.Value.States[permanentSlotsStep]); {
		case a.Value.Refusal != nil:
			return runner.Refusing("%s, the source's leader, cannot update its slots", a.Host).Because("%s", a.Value.Refusal)
		case a.Unknown != "":
			failures = append(failures, a.Host+": "+a.Unknown)
		case state == "":
			failures = append(failures, a.Host+" is not the primary")
		case state == runner.Changed:
			return t.Ensure(ctx, modules.Always(permanentSlotsStep, modules.Change{
				Label:   modules.VerbUpdate.Of(permanentSlotsStep + " on " + a.Host),
				Summary: "on " + a.Host, Apply: func(context.Context, modules.Host) error { return nil },
			}))
		default:
			return nil
		}
	}
	return modules.Hint(fmt.Errorf("cannot update the source's permanent slots: %s", strings.Join(failures, "; ")),
		"repair that on the source, and repeat the command")
}

// SourceAction returns the action queries.SourceSlots.
func SourceAction(work maintenance.Work) runner.Action {
	return runner.Action{Name: queries.SourceSlots, Do: func(ctx context.Context, t *runner.Target) error {
		var request queries.SlotRequest
		if err := json.Unmarshal([]byte(t.Given[queries.SourceSlots]), &request); err != nil {
			return runner.Refusing("only an import from this cluster can run %s", queries.SourceSlots)
		}
		k := newSlotKeeper(t, work, importer.Forward, request.Databases)
		isLeader := rest.Of(t.Host).TakesWrites(ctx, t)
		if request.IsRelease && isLeader {
			if err := t.Ensure(ctx, k.untilUnused()); err != nil {
				return err
			}
			return k.release(ctx)
		}
		if err := k.checkPublished(ctx); err != nil {
			return err
		}
		if isLeader {
			return k.keep(ctx)
		}
		return k.dropTableSyncs(ctx)
	}}
}

// slotKeeper manages the slots of one direction, on the leader of the cluster that publishes.
type slotKeeper struct {
	t     *runner.Target
	work  maintenance.Work
	slots settings.ImportSlots
}

func newSlotKeeper(t *runner.Target, work maintenance.Work, direction string, databases []string) slotKeeper {
	k := slotKeeper{t: t, work: work, slots: settings.ImportSlots{}}
	for _, database := range databases {
		k.slots[importer.SlotName(direction, database)] = database
	}
	return k
}

// checkPublished keeps a host of another cluster from getting slots where no import has begun.
func (k slotKeeper) checkPublished(ctx context.Context) error {
	const read = `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_publication
WHERE pubname OPERATOR(pg_catalog.=) '` + importer.Forward + `'));`
	live, err := member.ReadSlots(ctx, k.t, k.t.Observer)
	if err != nil {
		return err
	}
	for _, database := range k.slots {
		var isPublished bool
		if slices.Contains(live.Databases, database) {
			if err := member.Server(k.t.View).Query(ctx, k.t, database, read, nil, &isPublished); err != nil {
				return err
			}
		}
		if !isPublished {
			return fmt.Errorf("the database %.63q has no publication %s, so it gets no slot", database, importer.Forward)
		}
	}
	return nil
}

// Bounded: a WAL sender exits with its subscription, or after wal_sender_timeout.
func (k slotKeeper) untilUnused() modules.Module {
	const read = `SELECT pg_catalog.to_json(ARRAY(SELECT slot_name FROM pg_catalog.pg_replication_slots WHERE active));`
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		var active []string
		err := member.Server(k.t.View).Query(ctx, r, "postgres", read, nil, &active)
		if i := slices.IndexFunc(active, func(slot string) bool { return k.slots[slot] != "" }); i >= 0 {
			return "a subscription still uses the slot " + active[i], nil
		}
		return "", err
	}
	return modules.Until{Name: "the import's slots are not in use", Met: met}
}

func (k slotKeeper) keep(ctx context.Context) error {
	t := k.t
	config, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return err
	}
	isPostponed := t.NoRestart || runner.Section[*cluster.Role](t.View).PostponesRestarts() || rest.On(config["pause"])
	if isPostponed && rest.Undelayed(t.View) > 1 && len(k.slots.Declare(config)) > 0 {
		return runner.Refusing("%s is paused, or its restarts are postponed", t.Cluster).
			Because("Patroni must restart its replicas to copy the import's slots").
			Next("resume it, or repeat the command with -e '{cluster: {restarts: allow}}' and without --no-restart")
	}
	live, err := member.ReadSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	steps := []modules.Module{k.patchConfig("Patroni ignores the slots of table copies", k.slots.Ignore)}
	for _, slot := range member.SortedNames(k.slots) {
		isSame := func(s member.LiveSlot) bool { return s.Name == slot && s.Database == k.slots[slot] }
		if !slices.ContainsFunc(live.Slots, isSame) {
			steps = append(steps, k.createSlot(slot))
		}
	}
	return t.Ensure(ctx, append(steps, k.patchConfig(permanentSlotsStep, k.slots.Declare), k.awaitReplicas(ctx, true))...)
}

// createSlot does not leave the slot to Patroni, which would wait for open transactions within its HA loop: 2 s for
// each slot, again and again, while its leader key ages.
func (k slotKeeper) createSlot(slot string) modules.Module {
	const create = `SET lock_timeout TO 0;
SET statement_timeout TO '10min';
SELECT pg_catalog.pg_create_logical_replication_slot(:'slot', 'pgoutput');`
	const timeout = 11 * time.Minute
	apply := func(ctx context.Context, h modules.Host) error {
		command := member.Server(k.t.View).Script(ctx, h, k.slots[slot], create, map[string]string{"slot": slot}).Command()
		command.Deadline = timeout
		if _, err := h.Exec(ctx, command); err != nil {
			return fmt.Errorf("cannot create the slot %s, which waits for all open and prepared transactions: %w", slot, err)
		}
		return nil
	}
	return modules.Always("slot "+slot, modules.Change{Summary: "missing", Deadline: timeout, Apply: apply,
		Label: modules.VerbCreate.Of("slot " + slot)})
}

func (k slotKeeper) release(ctx context.Context) error {
	config, err := rest.Of(k.t.Host).Config(ctx, k.t)
	if err != nil {
		return err
	}
	// The forward slot of a database back_x has the name of the backward slot of x.
	kept := settings.FindImportSlots(config)
	maps.DeleteFunc(k.slots, func(slot, database string) bool { return kept[slot] != "" && kept[slot] != database })
	steps := []modules.Module{k.patchConfig(permanentSlotsStep, k.slots.Release)}
	if !rest.On(config["pause"]) { // otherwise Patroni drops them when it is resumed
		steps = append(steps, k.awaitReplicas(ctx, false))
	}
	return k.t.Ensure(ctx, steps...)
}

func (k slotKeeper) patchConfig(name string, makePatch func(live settings.Map) settings.Map) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		live, err := rest.Of(k.t.Host).Config(ctx, r)
		if err != nil {
			return nil, err
		}
		if patch := makePatch(live); len(patch) > 0 {
			return k.work.Kit(k.t).PatchStep(name, patch).Check(ctx, r)
		}
		return nil, nil
	}}
}

// awaitReplicas waits until the replicas that stream now have all the slots or none, and confirm commits again. Others
// copy or drop the slots when they return.
//
// Gauge: the shutdown, recovery and replay of the replicas, which restart to copy a slot.
func (k slotKeeper) awaitReplicas(ctx context.Context, isKept bool) modules.Module {
	const name = "the replicas have updated their slots"
	gate, before := k.work.Inspect(ctx, k.t, k.t.View)
	lacksStandby := func(s rest.Snapshot) bool { return gate.LacksStandby(s.Clusters[k.t.Host.Name]) }
	replicas := slices.DeleteFunc(k.t.Group("postgres"), func(p runner.Peer) bool {
		return !isStreamingTo(before, p) || rest.On(before.Nodes[p.Name].Tags["nofailover"])
	})
	kit := k.work.Kit(k.t).Among(append(slices.Clip(replicas), k.t.Host)...)
	timeout := k.t.Patience + k.work.Timing.Loops(4)
	wait := func(ctx context.Context, h modules.Host) error {
		met := func(ctx context.Context, _ modules.Reader) (string, error) {
			kit.WakeMembers(ctx, h)
			missing := map[string]string{}
			for _, p := range replicas {
				missing[p.Name] = k.compareSlots(ctx, h, p, isKept)
			}
			now := kit.TakeSnapshot(ctx, h) // after the slots, or it could be from before a restart
			for _, p := range replicas {
				if _, isAlive := now.Nodes[p.Name]; isAlive && (missing[p.Name] != "" || !isStreamingTo(now, p)) {
					return p.Name + " " + cmp.Or(missing[p.Name], "is not streaming yet"), nil
				}
			}
			if len(now.Silent) == 0 && lacksStandby(now) && !lacksStandby(before) {
				return "there is no synchronous replica yet", nil
			}
			return "", nil
		}
		return modules.Wait(ctx, h, modules.Until{
			Name: name, Met: met, Deadline: timeout, Failed: kit.ReportProgress().AsFailed(),
		})
	}
	return modules.Always(name,
		modules.Change{Summary: "asked", Waits: true, Deadline: timeout + time.Minute, Apply: wait,
			Label: modules.VerbWait.Of("until " + name)})
}

func isStreamingTo(s rest.Snapshot, p runner.Peer) bool {
	return slices.Contains(s.Senders(), rest.Sender{Name: p.Name, State: "streaming"})
}

// compareSlots returns what a replica has yet to do, or "".
func (k slotKeeper) compareSlots(ctx context.Context, h modules.Host, replica runner.Peer, isKept bool) string {
	// The pooler's port may be closed.
	replica.Claims = slices.DeleteFunc(slices.Clone(replica.Claims), func(c runner.Claims) bool {
		return c.Role != "postgres"
	})
	names, err := k.work.Probe(k.t).Slots(ctx, h, replica)
	if err != nil {
		return "does not report its slots: " + err.Error()
	}
	for _, slot := range member.SortedNames(k.slots) {
		switch has := slices.Contains(names, slot); {
		case isKept && !has:
			return "has not copied the slot " + slot
		case !isKept && has:
			return "still has the slot " + slot + ": if your ignore_slots matches it, use pg_drop_replication_slot there"
		}
	}
	return ""
}

// dropTableSyncs drops the slots of table copies on a former leader, where they would keep WAL for ever.
func (k slotKeeper) dropTableSyncs(ctx context.Context) error {
	const drop = `SELECT pg_catalog.pg_drop_replication_slot(:'slot') WHERE pg_catalog.pg_is_in_recovery();`
	live, err := member.ReadSlots(ctx, k.t, k.t.Observer)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, slot := range live.Slots {
		apply := func(ctx context.Context, h modules.Host) error {
			script := member.Server(k.t.View).Script(ctx, h, "postgres", drop, map[string]string{"slot": slot.Name})
			_, err := h.Exec(ctx, script.Command())
			return err
		}
		if k.slots.HasTableSync(slot) {
			steps = append(steps, modules.Always("slot "+slot.Name, modules.Change{Summary: "left over", Apply: apply,
				Label: modules.VerbDrop.Of("leftover slot " + slot.Name)}))
		}
	}
	return k.t.Ensure(ctx, steps...)
}

package patroni

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/patroni/internal/clientslot"
	"github.com/pgrun/pgrun/runner"
)

// Slot is a permanent replication slot.
type Slot struct {
	// The slot's type: "physical" or "logical". By default a slot with a database is logical.
	Type string `yaml:"type"`
	// The database of a logical slot.
	Database string `yaml:"database"`
	// The output plugin of a logical slot. The default is pgoutput, which
	// subscriptions and Debezium use.
	Plugin string `yaml:"plugin"`
	// Set to "absent" to drop the slot on all members, as soon as no client uses it.
	State string `yaml:"state"`
}

const (
	slotAbsent = "absent"

	defaultPlugin = "pgoutput"
)

func (s Slot) withDefaults() Slot {
	if s.Type == "" && s.Database == "" && s.Plugin == "" {
		s.Type = member.Physical
	}
	if s.Type = cmp.Or(s.Type, member.Logical); s.Type == member.Logical {
		s.Plugin = cmp.Or(s.Plugin, defaultPlugin)
	}
	return s
}

func (s Slot) String() string {
	return member.LiveSlot{Type: s.Type, Database: s.Database, Plugin: s.Plugin}.Declaration()
}

var slotForm = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)

func (r *Role) validateSlots(v *runner.View) {
	if len(r.Slots) == 0 {
		return
	}
	for _, name := range member.SortedNames(r.Slots) {
		s, key := r.Slots[name].withDefaults(), "slots."+name
		switch {
		case !slotForm.MatchString(name):
			v.Problem("slots", "%q is not a valid slot name: PostgreSQL allows up to 63 lower-case letters, digits and _", name)
		case member.OwnsSlot(v, name):
			v.Problem(key, "is the slot of a member, which Patroni manages itself: choose another name")
		case s.State != slotAbsent:
			s.validateDefinition(v, key)
		}
	}
}

func (s Slot) validateDefinition(v *runner.View, key string) {
	switch {
	case s.State != "" && s.State != "present":
		v.Problem(key+".state", "%q is not a state; use \"present\" or \"absent\"", s.State)
	case s.Type == member.Physical:
		if s.Database+s.Plugin != "" {
			v.Problem(key, "a physical slot has no database and no plugin: remove those keys, or set \"type: logical\"")
		}
	case s.Type != member.Logical:
		v.Problem(key+".type", "%q is not a type of slot; use \"physical\" or \"logical\"", s.Type)
	case s.Database == "":
		v.Problem(key, "a logical slot needs a database: set \"database: NAME\"")
	case !allowsLogicalSlots(v):
		v.Problem(key, "a logical slot needs wal_level: logical in postgres.parameters")
	}
}

func allowsLogicalSlots(v *runner.View) bool {
	parameters, _ := postgresSection(v).Settings()
	return strings.EqualFold(parameters["wal_level"], member.Logical)
}

// slotSettings returns the slots in the format of the dynamic configuration.
func slotSettings(slots map[string]Slot) settings.Map {
	all := settings.Map{}
	for name, slot := range slots {
		switch s := slot.withDefaults(); {
		case s.State == slotAbsent:
			all[name] = nil
		case s.Type == member.Physical:
			all[name] = settings.Map{"type": s.Type, "database": nil, "plugin": nil}
		default:
			all[name] = settings.Map{"type": s.Type, "database": s.Database, "plugin": s.Plugin}
		}
	}
	return all
}

// applySlots declares the permanent slots to Patroni and waits until the members have them. It must run after the
// databases are created, because logical slots need them.
func (r *run) applySlots(ctx context.Context, t *runner.Target) error {
	if len(r.Slots) == 0 && allowsLogicalSlots(t.View) {
		return t.Ensure(ctx, r.declareSlots(t, settings.Map{}))
	}
	if len(r.Slots) == 0 {
		return nil
	}
	live, err := member.ReadSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	if err := r.refuseSlots(ctx, t, live); err != nil {
		return err
	}
	possible := r.possibleSlots(ctx, t, live)
	if err := r.planSlotRestarts(ctx, t, possible); err != nil {
		return err
	}
	wanted := settings.Map{member.SlotsKey: slotSettings(possible)}
	var names []string
	var drops []modules.Module
	missing := r.missingSlots(live)
	for _, name := range member.SortedNames(possible) {
		switch s := possible[name]; {
		case s.State == slotAbsent:
			drops = append(drops, clientslot.DropUndeclared(t, live.Find(name))...)
		case slices.Contains(missing, name) && s.isBlocked(live):
			// Not a failure: that would leave the leader out of the rest of the run, and after a promotion without backups.
			t.Warn("%s", s.explainMissing(name, live))
		default:
			names = append(names, name)
		}
	}
	if err := t.Ensure(ctx, append(drops, r.declareSlots(t, wanted), clientslot.UntilCreated(t, names))...); err != nil {
		return err
	}
	if err := r.releaseSlots(ctx, t, live); err != nil {
		return err
	}
	return t.Ensure(ctx, r.maintenanceWork().SlotsCopied(t, "", false))
}

// releaseSlots carries out the operator's answers to a gap: "state: absent", or lose_slots.
func (r *Role) releaseSlots(ctx context.Context, t *runner.Target, live member.LiveSlots) (err error) {
	for _, name := range member.SortedNames(r.Slots) {
		if r.Slots[name].State == slotAbsent {
			err = clientslot.AwaitDrop(ctx, t, r.asMember().Kit(t), name)
		} else if slices.Contains(r.LoseSlots, name) && !live.Find(name).IsAhead {
			err = t.Ensure(ctx, clientslot.ForgetGap(t, r.asMember().Kit(t), name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refuseOtherSlot refuses a declared slot that already exists with a different database or plugin. Patroni would drop
// the existing slot, and the slot's client would miss changes.
func (r *Role) refuseOtherSlot(live member.LiveSlots) error {
	for _, has := range live.Slots {
		s, declared := r.Slots[has.Name]
		if declared && s.State != slotAbsent && s.withDefaults().String() != has.Declaration() {
			return runner.Refusing("patroni.slots.%s is %s, but the existing slot is %s", has.Name, s.withDefaults(),
				has.Declaration()).
				Because("Patroni would drop the existing slot").
				Next("declare the slot as it exists, or drop it first with \"state: absent\"")
		}
	}
	return nil
}

// possibleSlots returns the slots that Patroni can manage right now.
func (r *Role) possibleSlots(ctx context.Context, t *runner.Target, live member.LiveSlots) map[string]Slot {
	possible := map[string]Slot{}
	for _, name := range member.SortedNames(r.Slots) {
		s := r.Slots[name].withDefaults()
		switch {
		case s.State == slotAbsent || s.Type == member.Physical:
			possible[name] = s
		case !live.Logical:
			t.AfterRestart(ctx, "slot "+name,
				"the slot "+name+" is created only when PostgreSQL has restarted with wal_level logical")
		case t.Check || slices.Contains(live.Databases, s.Database): // a cluster that waits for a restore has no databases
			possible[name] = s
		}
	}
	return possible
}

// planSlotRestarts announces, in check mode, the replica restarts that Patroni needs to copy new logical slots. If
// restarts are postponed, it postpones the new slots too, by deleting them from the given map.
func (r *Role) planSlotRestarts(ctx context.Context, t *runner.Target, possible map[string]Slot) error {
	postponed := t.NoRestart || clusterSection(t.View).PostponesRestarts()
	if !postponed && !t.Check || rest.Undelayed(t.View) < 2 {
		return nil
	}
	now, _ := checkmode.Now(t.Reader)
	live, err := rest.Of(t.Host).Config(ctx, now)
	if err != nil {
		return err
	}
	declared, _ := live[member.SlotsKey].(map[string]any)
	for _, name := range member.SortedNames(r.Slots) {
		switch s := r.Slots[name].withDefaults(); {
		case s.Type != member.Logical || s.State == slotAbsent || declared[name] != nil:
		case postponed:
			delete(possible, name)
			t.Warn("the slot %s is not permanent yet. Patroni must restart the replicas to copy it, but restarts are "+
				"postponed. When restarts are acceptable, omit --no-restart, and run "+
				"`pgrun site.yml -e '{cluster: {restarts: allow}}'`",
				name)
		case r.isSynchronous(t.View): // the replicas restart at about the same time
			t.Plan(time.Duration(r.resolveTiming().Switchover)*time.Second,
				"Patroni restarts each replica to copy the slot %s; synchronous commits wait meanwhile", name)
		default:
			t.Plan(0, "Patroni restarts each replica to copy the slot %s", name)
		}
	}
	return nil
}

func (r *Role) declareSlots(t *runner.Target, wanted settings.Map) modules.Module {
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		live, err := rest.Of(t.Host).Config(ctx, reader)
		if err != nil {
			return nil, err
		}
		change, err := settings.Update(r.asMember().API(t.Host), wanted.KeepLostSlots(live), live)
		if change != nil { // a replica that misses a removal would keep its old copy of the slot
			update := change.Apply
			change.Apply = func(ctx context.Context, h modules.Host) error {
				defer r.asMember().Kit(t).WakeMembers(ctx, h)
				return update(ctx, h)
			}
		}
		return change, err
	}
	return modules.Func{Name: "permanent slots", Find: find}
}

// refuseObjects refuses impossible changes to slots and other objects. It runs on the leader, as part of the checks.
func (r *Role) refuseObjects(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	if n, _ := rest.Of(t.Host).Node(ctx, t); !n.TakesWrites() || !n.Up() {
		return nil
	}
	if err := pg.CheckObjects(ctx, t, member.Server(t.View)); err != nil {
		return err
	}
	if len(r.Slots) == 0 {
		return nil
	}
	live, err := member.ReadSlots(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	return r.refuseSlots(ctx, t, live)
}

// refuseSlots refuses slots that Patroni would drop, or would keep failing to create.
func (r *Role) refuseSlots(ctx context.Context, t *runner.Target, live member.LiveSlots) error {
	refusals := []error{r.refuseOtherSlot(live)}
	pg := postgresSection(t.View)
	for _, name := range r.missingSlots(live) {
		s := r.Slots[name].withDefaults()
		if s.Type != member.Logical {
			continue
		}
		if !slices.Contains(slices.Concat(live.Databases, pg.DatabaseNames()), s.Database) {
			refusals = append(refusals, runner.Refusing("patroni.slots.%s names the database %s, "+
				"which neither the inventory nor the cluster has", name, s.Database).
				Next("add the database to postgres.databases, or correct the name"))
		}
		if s.Plugin == defaultPlugin {
			continue
		}
		lacks, err := pg.PluginLacks(ctx, t, member.Server(t.View), s.Plugin)
		if err != nil {
			return err
		}
		if len(lacks) > 0 {
			refusals = append(refusals, runner.Refusing("patroni.slots.%s has the plugin %s, which PostgreSQL would not "+
				"load", name, s.Plugin).Because("%s", strings.Join(lacks, ", and ")))
		}
	}
	return errors.Join(refusals...)
}

// missingSlots returns the names of the inventory's slots that the server does not have.
func (r *Role) missingSlots(live member.LiveSlots) []string {
	return slices.DeleteFunc(member.SortedNames(r.Slots), func(name string) bool {
		return r.Slots[name].State == slotAbsent ||
			slices.ContainsFunc(live.Slots, func(s member.LiveSlot) bool { return s.Name == name })
	})
}

// minBlockingAge exceeds the time for which a working coordinator leaves a transaction prepared.
const minBlockingAge = 5 * time.Second

// isBlocked reports whether the slot cannot be created until someone ends a prepared transaction.
func (s Slot) isBlocked(live member.LiveSlots) bool {
	return s.Type == member.Logical && live.Logical && live.Prepared.HasOlderThan(minBlockingAge)
}

func (s Slot) explainMissing(name string, live member.LiveSlots) runner.Finding {
	f, lacks := runner.Finding{Code: fault.SlotMissing, Object: name}, "the leader lacks the permanent slot "+name
	if s.isBlocked(live) {
		return f.Cure(lacks, advice.Say("once they have ended, ").Run("site.yml")).
			Explain("Its creation waits for these prepared transactions: %s.", live.Prepared.Advice())
	}
	return f.Cure(lacks, advice.Say("to create the slot, or see why that fails, ").Run("site.yml"))
}

// slotFaults returns a fault for each permanent slot that is missing, has lost its WAL or has a gap, and for each
// logical slot that a failover would lose.
func (r *Role) slotFaults(ctx context.Context, o *runner.Observer, node rest.Node) ([]runner.Finding, error) {
	mayHaveSlots := len(r.Slots) > 0 || node.TakesWrites() && allowsLogicalSlots(o.View)
	if !mayHaveSlots || !node.Up() || !node.TakesWrites() && r.effectiveTags().NoFailover {
		return nil, nil
	}
	live, err := member.ReadSlots(ctx, o, o)
	if err != nil {
		return nil, err
	}
	shared, _ := rest.Of(o.Host).Config(ctx, o) // it fails only without etcd, which is a fault of its own
	if !node.TakesWrites() {
		return clientslot.FindUncopied(o.Host.Name, r.listLogicalSlots(), live, shared), nil
	}
	faults := clientslot.FindBroken(r.missingSlots(member.LiveSlots{}), live, shared)
	if shared != nil && rest.Undelayed(o.View) > 1 {
		faults = append(faults, clientslot.FindUndeclared(live, shared, r.LoseSlots)...)
	}
	for _, name := range r.missingSlots(live) {
		faults = append(faults, r.Slots[name].withDefaults().explainMissing(name, live))
	}
	return faults, nil
}

func (r *Role) listLogicalSlots() []string {
	return slices.DeleteFunc(r.missingSlots(member.LiveSlots{}), func(name string) bool {
		return r.Slots[name].withDefaults().Type != member.Logical
	})
}

func (r *Role) dropSlotCopies(ctx context.Context, t *runner.Target) error {
	if !r.effectiveTags().NoFailover {
		return nil
	}
	return clientslot.DropCopies(ctx, t)
}

// awaitOwnSlots waits until a new replica has the logical slots; Patroni restarts the replica once more to copy them.
// If the slots do not appear, a later switchover reports why.
//
// Bounded: the run goes on after the timeout.
func (r *Role) awaitOwnSlots(ctx context.Context, t *runner.Target) error {
	logical := func(name string) bool { return r.Slots[name].withDefaults().Type == member.Logical }
	if r.effectiveTags().NoFailover || len(r.listLogicalSlots()) == 0 {
		return nil
	}
	if rest.Standby(ctx, t, t.View) { // a standby cluster has no logical slots
		return nil
	}
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		live, err := member.ReadSlots(ctx, reader, t.Observer)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(r.missingSlots(live), logical) {
			return "Patroni has not copied them yet", nil
		}
		missing, _, err := member.Missing(ctx, reader, t.View)
		return missing, err
	}
	return t.Ensure(ctx, modules.Until{Name: "this host has the logical slots", Met: met, Optional: true})
}

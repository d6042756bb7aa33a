package imports

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// statusReport adds an import to a member's status.
type statusReport struct {
	*runner.Observer
	status *runner.Status
	plan   *importstate.Plan
	seen   importer.Status
}

// AddStatus reports the import of a procedure state, which may be nil, and the databases that any import has blocked.
// Without an import it reads nothing.
func AddStatus(ctx context.Context, o *runner.Observer, j *runner.Journal, isPrimary bool, blocked []string,
	status *runner.Status,
) error {
	p, err := importstate.Decode(j)
	if err != nil {
		return err
	}
	r := &statusReport{Observer: o, status: status, plan: p}
	if p != nil && p.Phase != importstate.Switched && p.Phase != importstate.Finishing {
		record.Add(status,
			observed.Closed{Why: "the import from " + p.Source.String() + " keeps clients out of this cluster"})
	} else if isPrimary && len(blocked) > 0 {
		r.addBlocked(blocked)
	}
	if p == nil {
		return nil
	}
	return r.addImport(ctx, isPrimary, blocked)
}

func (r *statusReport) addImport(ctx context.Context, isPrimary bool, blocked []string) error {
	p := r.plan
	if what, detail := describeLostSwitch(p, blocked); what != "" && isPrimary {
		r.status.AddFindings(newUnfinishedFinding().Cure(what, adviseOnLostSwitch()).Explain("%s", detail))
		return nil
	}
	var err error
	known := len(r.status.Findings)
	if isPrimary && (p.Phase == importstate.Following || p.Phase == importstate.Switched && !p.IsForced) {
		err = r.addReplication(ctx)
	}
	// Only a leader without a fault knows that the switchover is the next step.
	if p.Phase != importstate.Following || isPrimary && len(r.status.Findings) == known {
		r.addPhase()
	}
	return err
}

func (r *statusReport) addNote(text string, figures gauge.Figures) {
	r.status.Notes = append(r.status.Notes, runner.Note{Subject: importstate.Name, Text: advice.Say(text),
		Figures: figures})
}

func (r *statusReport) addFault(code fault.Code, database, what, detail string, fix advice.Text) {
	f := runner.Finding{Code: code, Object: journald.Clean(database), Kind: runner.FaultCause}
	if code == fault.ImportSubscriptionFailing || code == fault.ImportRollbackFailing {
		f.Settles = 15 * time.Second // a subscription starts its worker every 5 s
	}
	r.status.AddFindings(f.Cure(what, fix).Explain("%s", detail))
}

func (r *statusReport) addBlocked(blocked []string) {
	why := "an import has blocked connections to these databases: " + journald.Clean(strings.Join(blocked, ", "))
	isOpen := func(name string) bool { return !slices.Contains(blocked, name) }
	record.Add(r.status, observed.Closed{
		Why: why, IsPartial: slices.ContainsFunc(runner.Section[*postgres.Role](r.View).DatabaseNames(), isOpen),
	})
	if lost, _ := describeLostSwitch(r.plan, blocked); lost == "" {
		r.addNote(why+"; their clients belong on the import's other side", nil)
	}
}

func newUnfinishedFinding() runner.Finding {
	return runner.Finding{Code: fault.ImportUnfinished, Layer: runner.LayerClients, Kind: runner.FaultCause, Broken: true}
}

func (r *statusReport) addPhase() {
	const outage = "Clients may be unable to write on either side."
	f := newUnfinishedFinding()
	source, unless := r.plan.Source.String(), advice.Say("unless it is still running, ")
	orElse := advice.Say("; ").Add(adviseWithoutSource(r.plan, r.plan.IsCopied))
	switch p := r.plan; {
	case p.Phase == importstate.Switching, p.Phase == importstate.Opening:
		r.status.AddFindings(f.Cure("the switchover from "+source+" has not finished",
			unless.Run("import-switchover.yml").Add(orElse)).Explain(outage))
	case p.Phase == importstate.SwitchingBack, p.Phase == importstate.Undoing:
		r.status.AddFindings(f.Cure("the rollback to "+source+" has not finished",
			unless.Run("import-undo.yml").Add(orElse)).Explain(outage))
	case p.Phase == importstate.Switched && !p.IsClean:
		r.addFault(f.Code, "", "the switchover has left slots on "+source, "The slots keep WAL there.",
			unless.Run("import-switchover.yml").Add(orElse))
	default:
		r.status.Notes = slices.Insert(r.status.Notes, 0, runner.Note{Subject: importstate.Name, Text: p.Describe()})
	}
}

func (r *statusReport) addReplication(ctx context.Context) error {
	var err error
	var opened []string // before the switchover, a database may not exist yet
	if r.plan.Phase == importstate.Switched {
		opened = r.plan.Databases
	}
	if r.seen, err = readStatus(ctx, r.Observer, opened...); err != nil {
		return err
	}
	r.addMismatches()
	if r.plan.Phase == importstate.Switched {
		if r.addUnfenced(); r.plan.HasRollback {
			r.addBackward()
		}
		return nil
	}
	unit, err := r.Unit(ctx, copyUnit)
	if err != nil {
		return err
	}
	if unit.Running() {
		var reading gauge.Reading
		text, _ := r.ReadFile(ctx, copyDir+importer.ProgressFile, 1<<16)
		_ = json.Unmarshal(text, &reading) // the unit may have written none yet
		observe.AddProgress(r.status, new(gauge.Meter).Add(reading, time.Now()))
	}
	isStalled := r.addStall(ctx)
	r.addForward(ctx, unit.Running() || isStalled)
	return nil
}

func (r *statusReport) addForward(ctx context.Context, isCopying bool) {
	source := r.plan.Source.String()
	if r.seen.SourceError != "" {
		r.addFault(fault.ImportSourceUnreachable, "", r.Host.Name+" cannot query the source "+source,
			"The import's slots keep WAL there. The error is: "+journald.Clean(r.seen.SourceError),
			advice.Say("check that the source runs, and lets the role "+r.plan.Source.User+" in from all members; ").
				Add(adviseWithoutSource(r.plan, r.isComplete())))
		return // the fix for any other fault needs the source
	}
	var slots []importer.SlotStatus
	for _, database := range r.plan.Databases {
		sub := r.seen.Subscriptions[database]
		name := fmt.Sprintf("the subscription of database %q", journald.Clean(database))
		slot, exists := r.seen.SourceSlots[importer.SlotName(importer.Forward, database)]
		switch {
		case !sub.IsEnabled && isCopying: // the unit has not come to it
		case sub.OID != "" && (!exists || slot.IsLost):
			r.addFault(fault.ImportSlotLost, database, name+" has lost its slot on "+source, "The copy lacks changes.",
				advice.Run("import-undo.yml").Say("; then, to begin again, ").Run("import.yml"))
			continue
		case !sub.IsEnabled:
			r.addFault(fault.ImportSubscriptionFailing, database, name+" is disabled or missing", "", r.adviseResuming())
		default:
			r.addWorker(ctx, database, name)
		}
		if exists {
			slots = append(slots, addTableSlots(slot, r.seen.SourceSlots, sub))
		}
	}
	subscriber := "this cluster"
	for name := range r.seen.SourceSlots {
		if strings.HasPrefix(name, "pg_") && !r.plan.IsCopied {
			subscriber = "tables are still being copied; in the others, this cluster"
		}
	}
	r.addLag(subscriber, source, slots)
}

// addTableSlots counts the slots of the tables that are being copied. They keep WAL, but are no lag.
func addTableSlots(slot importer.SlotStatus, all importer.SlotsByName, sub importer.SubscriptionStatus,
) importer.SlotStatus {
	for name, other := range all {
		if strings.HasPrefix(name, "pg_"+sub.OID+"_sync_") && other.Retained > slot.Retained {
			slot.Retained, slot.Left = other.Retained, other.Left
		}
	}
	return slot
}

// addWorker also reports a worker that runs: it may take minutes to reach the row that it keeps failing on.
func (r *statusReport) addWorker(ctx context.Context, database, name string) {
	if what, logged := describeFailing(ctx, r.Observer, r.seen, database); what != "" {
		r.addFault(fault.ImportSubscriptionFailing, database, name+" "+what, "On "+r.Host.Name+", "+logged,
			advice.Say("if the source's schema has changed, make the same change on "+r.Host.Name+"; ").
				Say("if a constraint rejects a row that the source has accepted, drop it on both sides; ").
				Say("to see what differs, ").Run("import.yml"))
	}
}

func (r *statusReport) addBackward() {
	source := r.plan.Source.String()
	finish := advice.Say("to do without a rollback, ").Run("import-switchover.yml", "-e", "finish=true").
		Say("; if the source is gone, add -e ignore=source")
	var slots []importer.SlotStatus
	for _, database := range r.plan.Databases {
		name := fmt.Sprintf("reverse replication of database %q to %s", journald.Clean(database), source)
		slot, exists := r.seen.Slots[importer.SlotName(importer.Reverse, database)]
		if !exists || slot.IsLost {
			r.addFault(fault.ImportSlotLost, database, name+" has lost its slot", "A rollback would lose rows.", finish)
			continue
		}
		if slots = append(slots, slot); !slot.IsActive {
			r.addFault(fault.ImportRollbackFailing, database, name+" is not running",
				"The source must reach "+r.Host.Name+", and needs each change of the schema.",
				advice.Say("look for the reason in the source's log; or, ").Add(finish))
		}
	}
	r.addLag(source, r.Host.Name, slots)
}

// addLag reports the slowest slot, since all keep the same WAL.
func (r *statusReport) addLag(subscriber, publisher string, slots []importer.SlotStatus) {
	if len(slots) == 0 {
		return
	}
	oldest, lag := slots[0], int64(0)
	for _, slot := range slots {
		if lag = max(lag, slot.Lag); slot.Retained > oldest.Retained {
			oldest = slot
		}
	}
	kept := "the import's slots keep " + gauge.Bytes.Format(oldest.Retained) + " of WAL on " + publisher
	figures := gauge.Figures{"lag_bytes": lag, "retained_bytes": oldest.Retained}
	if oldest.Left != nil {
		left := max(*oldest.Left, 0)
		kept, figures["left_bytes"] = kept+", and are lost after "+gauge.Bytes.Format(left)+" more", left
		if oldest.Retained > 3*left {
			r.addFault(fault.ImportSlotNearLimit, "", "the import's slots on "+publisher+" are about to lose their WAL",
				fmt.Sprintf("They keep %s, and are lost after %s more.", gauge.Bytes.Format(oldest.Retained),
					gauge.Bytes.Format(left)),
				advice.Say("raise max_slot_wal_keep_size there if its disk has room, or write less"))
		}
	}
	r.addNote(subscriber+" is "+gauge.Bytes.Format(lag)+" behind; "+kept, figures)
}

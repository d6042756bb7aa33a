// Package clientslot waits for Patroni to create and drop permanent slots, and finds those whose clients miss changes.
package clientslot

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/runner"
)

// FindBroken returns a fault for each of the named slots of the leader that has lost its WAL, or has a gap.
func FindBroken(names []string, live member.LiveSlots, shared settings.Map) (faults []runner.Finding) {
	for _, slot := range live.Slots {
		f, cure := runner.Finding{Code: fault.SlotGap, Object: slot.Name}, adviseRecreating(slot.Name)
		switch cause := slotgap.FindCause(shared, slot.Name); {
		case !slices.Contains(names, slot.Name):
		case slot.Lost:
			f.Code = fault.SlotLost
			faults = append(faults, f.Cure("the slot "+slot.Name+" has lost its WAL", cure).
				Explain("It has exceeded max_slot_wal_keep_size, so its client must be resynchronized."))
		case slot.IsAhead:
			faults = append(faults, f.Cure("the slot "+slot.Name+" is ahead of the leader's WAL", cure).
				Explain("Its client has changes that this cluster has lost, and skips new ones without an error."))
		case cause != "":
			cure = cure.Say("; or, if you have verified that the client has the same data, ").
				Run("site.yml", "-e", "{patroni: {lose_slots: ["+slot.Name+"]}}")
			faults = append(faults, f.Cure("the client of the slot "+slot.Name+" may have missed changes", cure).
				Explain("After %s, the slot may not continue where its client left off. The client gets no error.",
					journald.Clean(cause)))
		}
	}
	return faults
}

// FindUndeclared returns a fault for each logical slot of the leader that is neither permanent nor expendable.
func FindUndeclared(live member.LiveSlots, shared settings.Map, expendable []string) (faults []runner.Finding) {
	declared, _ := shared[member.SlotsKey].(map[string]any)
	for _, slot := range live.Slots {
		if slot.Type != member.Logical || declared[slot.Name] != nil || slices.Contains(expendable, slot.Name) ||
			settings.IsTableSync(slot.Name) || settings.FindImportSlots(shared)[slot.Name] != "" {
			continue
		}
		cure := advice.Say("to keep it, add \""+slot.Name+": "+slot.Declaration()+"\" to patroni.slots, and ").
			Run("site.yml").Say("; or, to drop it, stop its client, and ").
			Run("site.yml", "-e", "{patroni: {slots: {"+slot.Name+": {state: absent}}}}")
		faults = append(faults, runner.Finding{Code: fault.SlotNotPermanent, Object: slot.Name}.
			Cure("the logical slot "+slot.Name+" is not permanent", cure).
			Explain("A failover would lose it, and its client would miss changes."))
	}
	return faults
}

func adviseRecreating(slot string) advice.Text {
	return advice.Say("stop the client, and to drop the slot, ").
		Run("site.yml", "-e", "{patroni: {slots: {"+slot+": {state: absent}}}}").
		Say("; then, to create it again, ").Run("site.yml").
		Say("; then let the client copy all data again (docs/slots.md)")
}

// copyTime exceeds the HA loops that a replica needs after its start to copy the slots.
const copyTime = time.Minute

// FindUncopied returns a fault for each of the named logical slots of which a replica has no valid copy.
func FindUncopied(host string, names []string, live member.LiveSlots, shared settings.Map) []runner.Finding {
	var faults []runner.Finding
	declared, _ := shared[member.SlotsKey].(map[string]any)
	for _, name := range names {
		f, slot := runner.Finding{Code: fault.SlotNotCopied, Object: name}, live.Find(name)
		switch {
		case declared[name] == nil, shared["standby_cluster"] != nil:
		case slot.Lost:
			faults = append(faults, f.Cure("the copy of the slot "+name+" on "+host+" has lost its WAL",
				advice.Say("let the slot's client catch up, after which Patroni copies the slot again; ").
					Add(journald.More(host, conf.Unit))).
				Explain("After a failover to %s, the slot's client could not continue.", host))
		case slot.Name == "" && live.UptimeSeconds >= copyTime.Seconds():
			faults = append(faults, f.Cure(host+" has no copy of the logical slot "+name,
				advice.Run("site.yml").Say("; ").Add(journald.More(host, conf.Unit))).
				Explain("After a failover to %s, the slot's client would miss changes without an error.", host))
		}
	}
	return faults
}

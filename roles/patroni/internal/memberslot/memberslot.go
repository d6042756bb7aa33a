// Package memberslot finds and replaces the invalidated replication slots of members. Such a slot retains no WAL any
// more, even if its member streams through it again, and most versions of Patroni leave it so.
package memberslot

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// SelectInvalidated is an SQL array with the names of the invalidated physical slots. One that is in use is not "lost"
// but "unreserved", although it is within the limit. invalidation_reason exists from version 17 on.
const SelectInvalidated = `ARRAY(SELECT slot_name FROM pg_catalog.pg_replication_slots s
  WHERE plugin IS NULL AND (wal_status OPERATOR(pg_catalog.=) 'lost'
    OR wal_status OPERATOR(pg_catalog.=) 'unreserved' AND safe_wal_size OPERATOR(pg_catalog.>) 0
    OR pg_catalog.json_extract_path_text(pg_catalog.to_json(s), 'invalidation_reason') IS NOT NULL) ORDER BY 1)`

// isUpstream reports whether members stream from a server.
func isUpstream(node rest.Node) bool { return node.Up() && (node.HoldsLock() || len(node.Senders) > 0) }

// findOwner returns the other member that a slot belongs to, or "".
func findOwner(v *runner.View, slot string) string {
	if owner := member.SlotOwners(v)[slot]; owner != v.Host.Name {
		return owner
	}
	return ""
}

// Findings reports those of a server's invalidated slots that belong to members.
func Findings(v *runner.View, node rest.Node, invalidated []string) (findings []runner.Finding) {
	for _, slot := range invalidated {
		if owner := findOwner(v, slot); owner != "" && isUpstream(node) {
			f := runner.Finding{Code: fault.MemberSlotLost, Object: slot, Layer: runner.LayerReplication, Hosts: []string{owner}}
			findings = append(findings, f.Cure(fmt.Sprintf("the slot %s on %s is invalidated", slot, v.Host.Name),
				advice.Say("to create the slot again, ").Run("site.yml")).Explain("It retains no WAL for %s.", owner))
		}
	}
	return findings
}

// Renew replaces the members' invalidated slots on this host's server.
func Renew(ctx context.Context, t *runner.Target) error {
	if node, _ := rest.Of(t.Host).Node(ctx, t); !isUpstream(node) {
		return nil
	}
	var invalidated []string
	server := member.Server(t.View)
	// The diagnosis at the end of the run reports a silent server, or a slot that was missed.
	_ = server.Query(ctx, t, "postgres", "SELECT pg_catalog.to_json("+SelectInvalidated+");\n", nil, &invalidated)
	for _, slot := range invalidated {
		owner := findOwner(t.View, slot)
		if owner == "" {
			continue
		}
		replace := func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, server.Script(ctx, h, "postgres", replaceSlot, map[string]string{"slot": slot}).Command())
			return err
		}
		change := modules.Change{Summary: "it is invalidated, and is created again; " + owner + " reconnects", Apply: replace,
			Label: modules.Verb("recreate").Of("slot " + slot).Because("it is invalidated; " + owner + " reconnects")}
		if err := t.Ensure(ctx, modules.Always("slot "+slot, change)); err != nil {
			return err
		}
	}
	return nil
}

// replaceSlot retries within the server, since the replica takes its slot again within milliseconds. Patroni may drop
// or create the slot meanwhile.
const replaceSlot = `SET pgrun.slot TO :'slot';
SET statement_timeout TO '20s';
DO $$
DECLARE slot pg_catalog.name DEFAULT pg_catalog.current_setting('pgrun.slot');
BEGIN
  LOOP
    BEGIN
      PERFORM pg_catalog.pg_terminate_backend(active_pid) FROM pg_catalog.pg_replication_slots
        WHERE slot_name OPERATOR(pg_catalog.=) slot;
      PERFORM pg_catalog.pg_drop_replication_slot(slot);
      PERFORM pg_catalog.pg_create_physical_replication_slot(slot, true);
      RETURN;
    EXCEPTION
      WHEN object_in_use THEN PERFORM pg_catalog.pg_sleep(0.002);
      WHEN undefined_object OR duplicate_object THEN RETURN;
    END;
  END LOOP;
END $$;
`

package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// isReachable reports whether a side has something to clean. The new cluster may lack the database.
func (l *link) isReachable(ctx context.Context, s *session) (bool, error) {
	if s == l.source {
		return !s.isSkipped, nil
	}
	admin := l.describeLocal("postgres")
	defer admin.close(ctx)
	return admin.queryBool(ctx, `SELECT datconnlimit OPERATOR(pg_catalog.<>) '-2' FROM pg_catalog.pg_database
  WHERE datname OPERATOR(pg_catalog.=) `+quote.Literal(l.database))
}

// unsubscribe drops the subscription without its slot, so it needs no publisher.
func (l *link) unsubscribe(ctx context.Context) error {
	if is, err := l.isReachable(ctx, l.to); !is {
		return err
	}
	if is, err := l.isSubscribed(ctx); !is {
		return err
	}
	changes := []string{"DISABLE", "SET (slot_name = NONE)"}
	if l.IgnoresSource { // for unfinished tables PostgreSQL connects, and would wait for a silent server without a timeout
		changes = append(changes, "CONNECTION 'host=/nonexistent'")
	}
	for _, how := range changes {
		if err := l.alterSubscription(ctx, how); err != nil {
			return err
		}
	}
	if err := l.recordEnd(ctx); err != nil {
		return err
	}
	// The source's triggers stay until Remove, since they prove the fence.
	if l.name == Forward {
		if err := l.unwatchWrites(ctx, func() bool { return true }); err != nil {
			return err
		}
	}
	return l.to.exec(ctx, "DROP SUBSCRIPTION "+l.name) // which also drops the slots of unfinished tables
}

// dropSlot may race with a Patroni that drops the slot too.
//
// Bounded: it waits only for a WAL sender to exit.
func (l *link) dropSlot(ctx context.Context) error {
	slot := " FROM pg_catalog.pg_replication_slots WHERE slot_name OPERATOR(pg_catalog.=) " + l.slot()
	return poll.Retry(ctx, modules.Pause, 200*time.Millisecond, 2*time.Minute, func() (bool, error) {
		err := l.from.exec(ctx, unlessGone("SELECT pg_catalog.pg_drop_replication_slot(slot_name)"+slot))
		isInUse := hasState(err, stateInUse)
		if isInUse && l.IgnoresSource { // its subscription could not be dropped, and its connection may linger
			if err := l.from.exec(ctx, "SELECT pg_catalog.pg_terminate_backend(active_pid)"+slot); err != nil {
				return false, err
			}
		}
		return isInUse, err
	})
}

// dropTableSlots drops the slots of unfinished tables that a subscription has left on an unreachable source.
func (l *link) dropTableSlots(ctx context.Context) error {
	if l.name == Reverse {
		return nil
	}
	admin := l.describeLocal("postgres")
	defer admin.close(ctx)
	// Such a slot is named after its subscription, its table and the subscriber's cluster.
	orphaned, err := admin.queryValue(ctx, `SELECT pg_catalog.format('^pg_(?!(%s)_)\d+_sync_\d+_%s$',
  (SELECT pg_catalog.string_agg(oid::pg_catalog.text, '|') FROM pg_catalog.pg_subscription), system_identifier)
FROM pg_catalog.pg_control_system()`)
	if orphaned == "" {
		return err
	}
	return l.from.exec(ctx, unlessGone(`SELECT pg_catalog.pg_drop_replication_slot(slot_name)
  FROM pg_catalog.pg_replication_slots WHERE NOT active
    AND database OPERATOR(pg_catalog.=) pg_catalog.current_database()
    AND slot_name OPERATOR(pg_catalog.~) `+quote.Literal(orphaned)))
}

// unpublish drops the slot and the publication.
func (l *link) unpublish(ctx context.Context) error {
	if is, err := l.isReachable(ctx, l.from); !is {
		return err
	}
	if err := l.dropSlot(ctx); err != nil {
		return err
	}
	if err := l.dropTableSlots(ctx); err != nil {
		return err
	}
	published, err := l.listPublished(ctx)
	if err != nil {
		return err
	}
	if len(published) > maxLocks { // DROP PUBLICATION would lock all at once
		if err := l.alterPublication(ctx, "DROP", published); err != nil {
			return err
		}
	}
	return l.from.exec(ctx, "DROP PUBLICATION IF EXISTS "+l.name)
}

// remove drops what is left of pgrun once both directions have ended. It unblocks no database.
func (t *task) remove(ctx context.Context) error {
	err := t.forAll(func(l *link, ctx context.Context) error { return l.removeFrom(ctx, l.source) },
		func(l *link, ctx context.Context) error { return l.removeFrom(ctx, l.local) })(ctx)
	if err != nil {
		return err
	}
	return t.keep(t.describeLocal("postgres")).exec(ctx, unlessGone("DROP OWNED BY "+Forward),
		"DROP ROLE IF EXISTS "+Forward)
}

func (l *link) removeFrom(ctx context.Context, s *session) error {
	if is, err := l.isReachable(ctx, s); !is {
		return err
	}
	identities, err := s.readFacts(ctx, factIdentity)
	if err != nil {
		return err
	}
	drops, err := s.listTriggerDrops(ctx)
	if err != nil {
		return err
	}
	for _, statement := range append(identities.listValues(), drops...) {
		if err := s.execYielding(ctx, unlessGone(statement)); err != nil {
			return err
		}
	}
	unblock, err := s.listUnblockStatements(ctx)
	if err != nil {
		return err
	}
	if len(unblock) > 0 && s == l.local {
		return nil // a later import unblocks the database
	}
	if len(unblock) > 0 {
		l.note(fmt.Sprintf("%s keeps blocking connections on %s. Its sequences may be behind its rows, so advance them "+
			"before you write there. To open it, as %s: BEGIN READ WRITE; %s; COMMIT;",
			l.database, s.name, s.server.User, strings.Join(unblock, "; ")))
	}
	return s.exec(ctx, "DROP SCHEMA IF EXISTS pgrun_import CASCADE")
}

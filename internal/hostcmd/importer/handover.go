package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
)

// drainStallTimeout is how long clients wait for a replication that does not move. It outlasts the restart of a worker.
const drainStallTimeout = 15 * time.Second

// drain leaves both sides blocked and equal. After a failure, the caller unblocks the sending side.
func (t *task) drain(ctx context.Context) error {
	if err := t.connectReverse(ctx); err != nil {
		return err
	}
	// Clients still write. The sequences are read now so that the sessions have them cached.
	err := t.forAll((*link).sortTables, (*link).matchTables, (*link).requireUnchanged, (*link).copySequences,
		(*link).catchUp, (*link).checkWriters)(ctx)
	if err != nil {
		return err
	}
	t.BlockedAt = time.Now()
	t.reply.BlockedAt = t.BlockedAt
	// The limit must not interrupt blockSender, which could then commit after the caller has undone it.
	if err := t.forAll((*link).blockSender)(ctx); err != nil {
		return err
	}
	return t.limitOutage(ctx, t.drainBlocked)
}

// limitOutage ends a step once the outage has lasted as long as the operator allows.
//
// Bounded: only by --max-outage.
func (t *task) limitOutage(ctx context.Context, do step) error {
	if t.MaxOutage == 0 || t.BlockedAt.IsZero() {
		return do(ctx)
	}
	exceeded := fmt.Errorf("the outage has reached --max-outage (%s): raise it, or run this again when clients write less",
		t.MaxOutage)
	bounded, stop := context.WithDeadlineCause(ctx, t.BlockedAt.Add(t.MaxOutage), exceeded)
	defer stop()
	if err := do(bounded); err != nil {
		return cmp.Or(context.Cause(bounded), err)
	}
	return nil
}

func (t *task) drainBlocked(ctx context.Context) error {
	err := t.forAll((*link).endSessions, (*link).requireQuiet, (*link).locateFence, (*link).awaitLastRows)(ctx)
	if err != nil {
		return err
	}
	if err := t.copyLastRights(ctx); err != nil {
		return err
	}
	return t.forAll((*link).reloadAmbiguous, (*link).copyUnreplicated, (*link).recordFence, (*link).requireUnchanged,
		(*link).requireQuiet)(ctx)
}

func (l *link) blockSender(ctx context.Context) error { return l.from.blockConnections(ctx) }

func (l *link) endSessions(ctx context.Context) error { return l.from.endSessions(ctx) }

func (l *link) unblockSender(ctx context.Context) error { return l.from.unblockConnections(ctx) }

// Gauge: that of followMarker.
func (l *link) awaitLastRows(ctx context.Context) error {
	timeout := gauge.Limit(ctx, drainStallTimeout)
	stalled := fmt.Errorf("the last rows have not arrived: the subscription has made no progress for %s, since it fails "+
		"or waits for a lock on %s", timeout, l.to.name)
	moving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	timer := time.AfterFunc(timeout, func() { stop(stalled) })
	defer timer.Stop()
	err := l.followMarker(moving, func() { timer.Reset(timeout) })
	if errors.Is(context.Cause(moving), stalled) {
		return l.blameSubscription(ctx, stalled)
	}
	return err
}

// requireQuiet refuses if something can still commit in a blocked database.
func (l *link) requireQuiet(ctx context.Context) error {
	clients, err := l.from.listClients(ctx)
	if err != nil {
		return err
	}
	l.refuseClients(clients)
	return l.refusePrepared(ctx, "0 s")
}

func (l *link) refuseClients(clients []client) {
	l.refuseNamed("", "roles whose connections cannot be blocked are connected to "+l.database+" on "+l.from.name,
		listClientRoles(filter(clients, func(c client) bool { return !c.IsPassing })),
		advice.Say("close those sessions; an application must not log in as a superuser, or with the privileges of "+
			l.from.server.User))
}

func (l *link) refusePrepared(ctx context.Context, age string) error {
	prepared, err := l.from.queryList(ctx, `SELECT pg_catalog.quote_literal(gid) FROM pg_catalog.pg_prepared_xacts
  WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()
    AND pg_catalog.now() OPERATOR(pg_catalog.-) prepared OPERATOR(pg_catalog.>) `+quote.Literal(age))
	l.refuseNamed("", l.database+" has prepared transactions on "+l.from.name, prepared,
		advice.Say("end them with COMMIT PREPARED or ROLLBACK PREPARED"))
	return err
}

// setPublishing says whether the publication sends the changes from now on. A slot decodes each change by the setting
// of its time. So the source never gets its own rows back, not even from a slot that a failover has set back.
func (l *link) setPublishing(ctx context.Context, isOn bool) error {
	actions := ""
	if isOn {
		actions = "insert, update, delete, truncate"
	} else if err := l.from.requireBlocked(ctx); err != nil {
		return err
	}
	option := "(publish = " + quote.Literal(actions) + ")"
	return l.from.exec(ctx, "ALTER PUBLICATION "+l.name+" SET "+option)
}

// connectReverse starts the workers of reverse replication, which takes seconds that the outage must not have.
func (t *task) connectReverse(ctx context.Context) error {
	if t.IsReverse || !t.HasRollback {
		return nil
	}
	return t.forAll(func(l *link, ctx context.Context) error { return l.reverse().alterSubscription(ctx, "ENABLE") },
		func(l *link, ctx context.Context) error { return l.reverse().awaitSlot(ctx) })(ctx)
}

// activateReceiver lets clients into the receiving side, which the procedure state has chosen to accept writes.
func (t *task) activateReceiver(ctx context.Context) error {
	if t.IsReverse { // also without a drain, the two sides never both accept writes
		if err := t.forAll((*link).blockIfCopied)(ctx); err != nil {
			return err
		}
	}
	if t.IsReverse && t.IgnoresSource {
		return nil
	}
	if err := t.forAll((*link).stopReceiving)(ctx); err != nil {
		return err
	}
	if t.HasRollback && !t.IsReverse {
		if err := t.startReverse(ctx); err != nil {
			return err
		}
	}
	return t.unblockReceiver(ctx)
}

func (l *link) blockIfCopied(ctx context.Context) error {
	if is, err := l.isSchemaCopied(ctx); !is {
		return err
	}
	if err := l.local.blockConnections(ctx); err != nil {
		return err
	}
	return l.local.endSessions(ctx)
}

func (l *link) stopReceiving(ctx context.Context) error {
	if is, err := l.isSubscribed(ctx); !is {
		return err
	}
	return l.alterSubscription(ctx, "DISABLE")
}

// startReverse lets the new cluster's rows flow back, and proves that they do.
func (t *task) startReverse(ctx context.Context) error {
	err := t.forAll(func(l *link, ctx context.Context) error { return l.reverse().setPublishing(ctx, true) })(ctx)
	if err != nil {
		return err
	}
	if t.IgnoresSource {
		return nil
	}
	if is, err := t.areAllBlocked(ctx); !is {
		return err // the switchover can no longer be aborted
	}
	return t.limitOutage(ctx,
		t.forAll(func(l *link, ctx context.Context) error { return l.reverse().awaitLastRows(ctx) }))
}

func (t *task) areAllBlocked(ctx context.Context) (bool, error) {
	for _, l := range t.links {
		if is, err := l.local.isBlocked(ctx); !is {
			return false, err
		}
	}
	return true, nil
}

// resumeReplication makes the new cluster follow again. It refuses if a client could have written there.
func (t *task) resumeReplication(ctx context.Context) error {
	isBlocked, err := t.areAllBlocked(ctx)
	if err != nil {
		return err
	}
	if !isBlocked || t.IgnoresSource {
		t.refuse("the switchover can no longer be aborted", advice.Say("run import-switchover.yml again"))
		return errObstructed
	}
	if t.HasRollback {
		err := t.forAll(func(l *link, ctx context.Context) error { return l.reverse().setPublishing(ctx, false) })(ctx)
		if err != nil {
			return err
		}
	}
	return t.forAll(func(l *link, ctx context.Context) error { return l.source.connect(ctx) },
		func(l *link, ctx context.Context) error { return l.alterSubscription(ctx, "ENABLE") })(ctx)
}

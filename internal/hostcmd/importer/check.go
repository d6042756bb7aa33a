package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
)

// checkStep finds what is in the way of an import that has begun.
func (t *task) checkStep(ctx context.Context) error {
	if !t.IsHandover {
		return t.forAll((*link).checkCopy)(ctx)
	}
	first := t.checkRoles
	if t.IsReverse { // a rollback would overwrite what was written on the source
		first = t.forAll(func(l *link, ctx context.Context) error { return l.forward().refuseUnfenced(ctx) })
	}
	if err := first(ctx); err != nil {
		return err
	}
	if err := t.forAll((*link).checkCopy, (*link).announceVerification, (*link).checkWriters, (*link).checkOutage,
		(*link).checkSettings)(ctx); err != nil {
		return err
	}
	if err := t.checkNewDatabases(ctx); err != nil {
		return err
	}
	if t.IsReverse {
		return nil
	}
	if err := t.forAll((*link).checkRestrictions, (*link).checkFunctions)(ctx); err != nil {
		return err
	}
	return t.checkRollback(ctx)
}

// checkNewDatabases refuses to leave behind a database that has got content since the import began.
func (t *task) checkNewDatabases(ctx context.Context) error {
	sender := t.links[0].from
	all, err := sender.queryList(ctx, selectDatabases)
	if err != nil {
		return err
	}
	fresh := filter(subtract(all, slices.Concat(t.Databases, t.LeftOut)), func(name string) bool {
		isUsed, err := t.newLink(name).from.hasUserContent(ctx)
		if err != nil {
			return true // unknown is not empty
		}
		return isUsed
	})
	t.refuseNamed("databases", "the import does not have these databases of "+sender.name, fresh,
		advice.Format("move them with pg_dump; or, before a switchover, run `pgrun import-undo.yml`; then begin again "+
			"with -e from"))
	return nil
}

func (l *link) checkCopy(ctx context.Context) error {
	if err := l.checkSchema(ctx); err != nil {
		return err
	}
	slot, err := l.readSlot(ctx)
	if err != nil {
		return err
	}
	if !slot.IsUsable {
		l.refuse(l.describeLostSlot())
	} else if !slot.IsActive {
		l.warn("the subscription of " + l.database + " is not connected, for a reason in the log of " + l.to.name)
	} else if l.IsHandover {
		l.note(l.database + ": " + gauge.Bytes.Format(slot.Current-slot.Confirmed) +
			" of WAL are applied while clients still write")
	}
	subscribed, err := l.listSubscribed(ctx)
	if err != nil {
		return err
	}
	if fresh := subtract(listNames(l.replicated), subscribed); len(fresh) > 0 {
		l.reply.HasNewTables = true
		l.note(l.database + ": new tables are copied: " + joinNames(fresh))
	}
	return nil
}

// checkWriters refuses what would go on writing although connections are blocked.
func (l *link) checkWriters(ctx context.Context) error {
	clients, err := l.from.listClients(ctx)
	if err != nil {
		return err
	}
	l.refuseClients(filter(clients, func(c client) bool { return c.IsPrivileged }))
	enabled, err := l.from.queryList(ctx, selectSubscriptions+" AND subenabled")
	if err != nil {
		return err
	}
	l.refuseNamed("", "subscriptions would go on writing to "+l.database+" on "+l.from.name, enabled,
		advice.Say("run ALTER SUBSCRIPTION ... DISABLE there; afterwards create them on "+l.to.name+
			", with their slot_name, create_slot = false and copy_data = false"))
	return l.refusePrepared(ctx, "5 s")
}

const selectSubscriptions = `SELECT subname FROM pg_catalog.pg_subscription
    WHERE subname OPERATOR(pg_catalog.!~) '^pgrun_import'
  AND subdbid OPERATOR(pg_catalog.=) ` + thisDatabase

// checkOutage names what the outage has to copy, and what stays behind.
func (l *link) checkOutage(ctx context.Context) error {
	objects, err := queryRow[struct{ Count, Bytes int64 }](ctx, l.from, `SELECT pg_catalog.count(*),
  pg_catalog.pg_relation_size('pg_catalog.pg_largeobject') AS bytes FROM pg_catalog.pg_largeobject_metadata`)
	if err != nil {
		return err
	}
	if objects.Count > 0 {
		l.reply.UnreplicatedBytes += objects.Bytes
		l.note(fmt.Sprintf("%s: large objects to compare and copy during the outage: %d (%s)", l.database,
			objects.Count, gauge.Bytes.Format(objects.Bytes)))
	}
	if len(l.unreplicated) > 0 {
		l.reply.UnreplicatedBytes += sumBytes(l.unreplicated)
		l.note(fmt.Sprintf("%s: these tables (%s) are compared and copied during the outage: %s", l.database,
			gauge.Bytes.Format(sumBytes(l.unreplicated)), joinNames(listNames(l.unreplicated))))
	}
	subscriptions, err := l.from.queryList(ctx, selectSubscriptions)
	if err != nil {
		return err
	}
	l.warnNamed("the subscriptions of "+l.database+" are not copied", subscriptions)
	slots, err := l.from.queryList(ctx, `SELECT slot_name FROM pg_catalog.pg_replication_slots
  WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()
    AND slot_name OPERATOR(pg_catalog.!~) '^(pgrun_import|pg_\d+_sync)_'`)
	if err != nil {
		return err
	}
	l.warnNamed("the logical slots of "+l.database+" stay on "+l.from.name+", so their clients need new ones", slots)
	clients, err := l.from.listClients(ctx)
	if err != nil {
		return err
	}
	l.warnNamed("clients use "+l.database+" as roles that the new cluster reserves, so they need other ones",
		filter(listClientRoles(filter(clients, func(c client) bool { return !c.IsPassing })), IsOwnRole))
	return l.announceViews(ctx)
}

// IgnoreRollback is the value of -e ignore that accepts a switchover without reverse replication.
const IgnoreRollback = "rollback"

// checkRollback has the source subscribe to the new cluster, in a transaction that is rolled back.
func (t *task) checkRollback(ctx context.Context) error {
	back := t.links[0].reverse()
	here, err := back.local.readServer(ctx)
	if err != nil {
		return err
	}
	there, err := back.source.readServer(ctx)
	if err != nil {
		return err
	}
	const none = "there is no rollback that keeps the new rows: "
	for _, lack := range here.listPublisherLacks(len(t.links)) {
		t.refuseUnless(IgnoreRollback, none+"the new cluster "+lack,
			advice.Format("set it in postgres.parameters, and run `pgrun site.yml`"))
	}
	for _, lack := range t.listRollbackLacks(there) {
		t.refuseUnless(IgnoreRollback, none+"the source "+lack, advice.Say("set it on the source, which needs a restart"))
	}
	if err := t.forAll((*link).checkRollbackRights)(ctx); err != nil {
		return err
	}
	defer back.source.close(ctx)
	if err := back.source.exec(ctx, "BEGIN READ WRITE"); err != nil {
		return err
	}
	switch err := back.createSubscription(ctx, Reverse+"_test", false); {
	case hasState(err, stateNoPrivilege):
		t.refuseSubscribing(findRejection(err).Message)
	case err != nil:
		t.refuseUnless(IgnoreRollback, none+err.Error(),
			advice.Format("let the source reach the members: add its address to cluster.networks, and run `pgrun site.yml`"))
	}
	return nil
}

package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
)

// thisDatabase is the OID of the session's database.
const thisDatabase = `(SELECT oid FROM pg_catalog.pg_database
    WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database())`

// subscription is a query for the OID of the link's subscription. Before version 14, pg_subscription hides it.
func (l *link) subscription() string {
	return `(SELECT subid FROM pg_catalog.pg_stat_subscription JOIN pg_catalog.pg_subscription_rel
    ON srsubid OPERATOR(pg_catalog.=) subid
  WHERE subname OPERATOR(pg_catalog.=) ` + quote.Literal(l.name) + " LIMIT 1)"
}

func (l *link) isSubscribed(ctx context.Context) (bool, error) {
	return l.to.queryBool(ctx, "SELECT true FROM pg_catalog.pg_subscription WHERE subname OPERATOR(pg_catalog.=) "+
		quote.Literal(l.name)+" AND subdbid OPERATOR(pg_catalog.=) "+thisDatabase)
}

// listMembers returns the tables whose OIDs a query selects, but for the markers.
func (l *link) listMembers(ctx context.Context, s *session, oids string) ([]string, error) {
	names, err := s.queryList(ctx, `SELECT pg_catalog.format('%I.%I', nspname, relname) FROM pg_catalog.pg_class c
  JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) relnamespace
  WHERE c.oid OPERATOR(pg_catalog.=) ANY (`+oids+")")
	return subtract(lists.Map(names, normalizeNames), []string{l.markers()}), err
}

func (l *link) listPublished(ctx context.Context) ([]string, error) {
	return l.listMembers(ctx, l.from, `SELECT prrelid FROM pg_catalog.pg_publication_rel JOIN pg_catalog.pg_publication p
  ON p.oid OPERATOR(pg_catalog.=) prpubid WHERE pubname OPERATOR(pg_catalog.=) `+quote.Literal(l.name))
}

func (l *link) listSubscribed(ctx context.Context) ([]string, error) {
	return l.listMembers(ctx, l.to,
		"SELECT srrelid FROM pg_catalog.pg_subscription_rel WHERE srsubid OPERATOR(pg_catalog.=) "+l.subscription())
}

// createPublication names its tables. FOR ALL TABLES would break the updates of a new table without a key.
func (l *link) createPublication(ctx context.Context) error {
	exists, err := l.from.queryBool(ctx,
		"SELECT true FROM pg_catalog.pg_publication WHERE pubname OPERATOR(pg_catalog.=) "+quote.Literal(l.name))
	if err != nil {
		return err
	}
	if exists {
		return nil
	}
	return l.from.exec(ctx, createSchema, "CREATE PUBLICATION "+l.name+" FOR TABLE "+l.markers())
}

// alterPublication may wait long for a vacuum or an index build. Its lock holds up no reader or writer.
func (l *link) alterPublication(ctx context.Context, verb string, tables []string) error {
	for batch := range slices.Chunk(lists.Map(tables, quoteRelation), maxLocks) {
		err := l.from.exec(ctx, "SET LOCAL lock_timeout TO 0",
			"ALTER PUBLICATION "+l.name+" "+verb+" TABLE ONLY "+strings.Join(batch, ", ONLY "))
		if err != nil {
			return err
		}
		l.progress.beat()
	}
	return nil
}

// publishTables makes the publication have exactly the replicated tables.
func (l *link) publishTables(ctx context.Context) error {
	for _, t := range l.replicated {
		if err := l.ensureIdentity(ctx, t); err != nil {
			return err
		}
	}
	published, err := l.listPublished(ctx)
	if err != nil {
		return err
	}
	wanted := listNames(l.replicated)
	if err := l.alterPublication(ctx, "DROP", subtract(published, wanted)); err != nil {
		return err
	}
	return l.alterPublication(ctx, "ADD", subtract(wanted, published))
}

// formatSenderOptions lifts the timeouts that the publisher has, and sets what a subscriber before version 15 does not.
func formatSenderOptions(publisher server) string {
	options := remoteOptions + " -c DateStyle=ISO -c IntervalStyle=postgres -c extra_float_digits=3"
	for _, name := range []string{"idle_session_timeout", "transaction_timeout"} {
		if slices.Contains(publisher.Timeouts, name) {
			options += " -c " + name + "=0"
		}
	}
	// Without any, the slot of a lost subscriber would stay in use for hours.
	timeout, _ := strconv.Atoi(publisher.Settings["wal_sender_timeout"])
	return options + " -c wal_sender_timeout=" + strconv.Itoa(max(timeout, 60_000))
}

// formatPublisher returns the connection string of the subscription, as a literal. The way back is as secure as the
// source's URI demands, unless the new cluster's inventory has declined TLS.
func (l *link) formatPublisher(publisher, subscriber server) string {
	address, password := l.Source, l.SourcePassword
	if l.name == Reverse {
		address, password = l.Members, l.MembersPassword
		if publisher.Settings["ssl"] == "on" && l.Source.isAuthenticated() {
			if address.SSLMode = "require"; subscriber.Major >= 13 { // an older libpq lacks channel binding
				address.ChannelBinding = "require"
			}
		}
	}
	return quote.Literal(address.formatConninfo(l.database) + formatKeyword("password", password) + keepalives +
		formatKeyword("options", formatSenderOptions(publisher)))
}

// createSubscription runs CREATE SUBSCRIPTION, and further statements in its transaction. With the default of
// synchronous_commit, a failover of the subscriber would lose rows that the slot has passed.
func (l *link) createSubscription(ctx context.Context, name string, starts bool, then ...string) error {
	options := fmt.Sprintf("(create_slot = false, slot_name = %s, synchronous_commit = on, enabled = %t, "+
		"copy_data = %[2]t", l.slot(), starts)
	publisher, subscriber, err := readBoth(ctx, l, (*session).readServer)
	if err != nil {
		return err
	}
	if subscriber.Major >= 16 { // a table's owner may be subject to a policy, or have given up a privilege
		options += ", run_as_owner = true"
	}
	create := "CREATE SUBSCRIPTION " + name + " CONNECTION " + l.formatPublisher(publisher, subscriber) +
		" PUBLICATION " + l.name + " WITH " + options + ")"
	return l.to.exec(ctx, append([]string{create}, then...)...)
}

func (l *link) alterSubscription(ctx context.Context, how string) error {
	return l.to.exec(ctx, "ALTER SUBSCRIPTION "+l.name+" "+how)
}

// subscribe starts the copy of each replicated table that the subscription lacks.
func (l *link) subscribe(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "publication and slot of " + l.database + ", which wait for open transactions"})
	exists, err := l.isSubscribed(ctx)
	if err != nil {
		return err
	}
	if exists {
		return l.resubscribe(ctx)
	}
	if l.name == Reverse {
		return errors.New("the source has no subscription " + Reverse + ", so the new rows cannot be replicated to it")
	}
	if err := l.publishTables(ctx); err != nil {
		return err
	}
	err = l.from.exec(ctx, "SET LOCAL lock_timeout TO 0",
		"SELECT pg_catalog.pg_create_logical_replication_slot("+l.slot()+`, 'pgoutput')
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots WHERE slot_name OPERATOR(pg_catalog.=) `+l.slot()+")")
	if err != nil {
		return err
	}
	if err := l.emptyUnsubscribed(ctx); err != nil {
		return err
	}
	if bulk := chooseBulk(l.replicated); bulk != nil {
		return l.subscribeAfterBulk(ctx, bulk)
	}
	return l.createSubscription(ctx, l.name, true)
}

func (l *link) resubscribe(ctx context.Context) error {
	publisher, subscriber, err := readBoth(ctx, l, (*session).readServer)
	if err != nil {
		return err
	}
	if err := l.alterSubscription(ctx, "CONNECTION "+l.formatPublisher(publisher, subscriber)); err != nil {
		return err
	}
	if err := l.alterSubscription(ctx, "ENABLE"); err != nil {
		return err
	}
	// A table that has left the publication, or was dropped and created again, has missed changes.
	if err := l.refreshSubscription(ctx); err != nil {
		return err
	}
	if err := l.publishTables(ctx); err != nil {
		return err
	}
	return l.refreshSubscription(ctx)
}

func (l *link) refreshSubscription(ctx context.Context) error {
	published, err := l.listPublished(ctx)
	if err != nil {
		return err
	}
	subscribed, err := l.listSubscribed(ctx)
	if err != nil {
		return err
	}
	if len(published) == len(subscribed) && len(subtract(published, subscribed)) == 0 {
		return nil
	}
	if err := l.emptyUnsubscribed(ctx); err != nil {
		return err
	}
	return l.alterSubscription(ctx, "REFRESH PUBLICATION")
}

// emptyUnsubscribed empties the tables that are about to be copied, or their rows would be doubled.
func (l *link) emptyUnsubscribed(ctx context.Context) error {
	if err := l.to.requireBlocked(ctx); err != nil {
		return err
	}
	subscribed, err := l.listSubscribed(ctx)
	if err != nil {
		return err
	}
	due := subtract(listNames(l.replicated), subscribed)
	filled, err := l.to.queryList(ctx, "SELECT name FROM pg_catalog.unnest("+literals(due)+`) name
  WHERE pg_catalog.pg_relation_size(name::pg_catalog.regclass) OPERATOR(pg_catalog.>) 0`)
	if err != nil {
		return err
	}
	statements := lists.Map(filled, func(name string) string { return l.received[name].formatEmpty() })
	unverified := facts{}
	for _, name := range due {
		unverified[name] = ""
	}
	if err := l.local.exec(ctx, factVerified.formatStore(unverified)); err != nil {
		return err
	}
	if _, err := l.to.queryBatches(ctx, statements); err != nil {
		return err
	}
	return l.prepareReload(ctx, due)
}

// recopy starts the copy of tables again.
func (l *link) recopy(ctx context.Context, names []string) error {
	if err := l.alterPublication(ctx, "DROP", names); err != nil {
		return err
	}
	return l.resubscribe(ctx)
}

// prepareReverse prepares a subscription that copies nothing, and is disabled. That takes time for each table, so it
// comes before the outage.
func (l *link) prepareReverse(ctx context.Context) error {
	mute := func(ctx context.Context) error { return l.setPublishing(ctx, false) }
	for _, do := range []step{l.unsubscribe, l.sortTables, l.readReceived, l.createPublication, mute, l.publishTables} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return l.createSubscription(ctx, l.name, false)
}

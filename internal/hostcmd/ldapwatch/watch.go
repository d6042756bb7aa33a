package ldapwatch

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
)

const (
	// The intervals between two looks: without LDAP connections, with some, and while a queue is drained.
	idleInterval  = 250 * time.Millisecond
	busyInterval  = 100 * time.Millisecond
	drainInterval = 2 * time.Millisecond

	// grace is how long an LDAP server may hold up others. A burst of logins at a healthy one is shorter.
	grace = time.Second
	// probation is how long a server gets no grace after it has stopped PgBouncer.
	probation = 30 * time.Second
	// drainTime is how long PgBouncer's queue is drained before the server gets another chance.
	drainTime = time.Second
	// maxAwake is the longest gap in PgBouncer's sleep that does not end a stall: it wakes for each finished login.
	maxAwake = 3 * busyInterval
	// maxWaiting is how many of PostgreSQL's connections may wait longer than grace, as for a second factor.
	maxWaiting = 10
)

// connection is a TCP connection to an LDAP server.
type connection struct {
	server netip.AddrPort
	socket socketID
}

// machine has the processes of one system user.
type machine interface {
	listConnections() ([]connection, error)
	// abort succeeds if the connection has ended meanwhile.
	abort(c connection) error
	// isAsleep reports whether a process's main thread sleeps. PgBouncer's does so only while its queue is full.
	isAsleep() bool
}

type watch struct {
	machine
	log io.Writer

	open []waiting // at the last look, oldest first

	stalledSince, lastAsleep, lastDrain, lastLog time.Time
}

// waiting is a connection, with the time when it was first seen.
type waiting struct {
	connection
	since time.Time
}

func (w *watch) awaitNextLook(ctx context.Context) error {
	if len(w.open) == 0 {
		return modules.Pause(ctx, idleInterval)
	}
	return modules.Pause(ctx, busyInterval)
}

// listOlder looks at the connections, and returns those that were first seen longer ago than age, oldest first.
func (w *watch) listOlder(age time.Duration) ([]connection, error) {
	found, err := w.listConnections()
	if err != nil {
		return nil, err
	}
	now := time.Now()
	w.open = slices.DeleteFunc(w.open, func(o waiting) bool { return !slices.Contains(found, o.connection) })
	var older []connection
	for _, o := range w.open {
		if now.Sub(o.since) > age {
			older = append(older, o.connection)
		}
	}
	for _, c := range found {
		if !slices.ContainsFunc(w.open, func(o waiting) bool { return o.connection == c }) {
			w.open = append(w.open, waiting{c, now})
		}
	}
	return older, nil
}

// relieveServer ends the oldest logins if too many wait.
func (w *watch) relieveServer(context.Context) error {
	slow, err := w.listOlder(grace)
	if err != nil {
		return err
	}
	for _, c := range slow[:max(0, len(slow)-maxWaiting)] {
		w.report("PostgreSQL's connections fill up", c.server)
		if err := w.abort(c); err != nil {
			return err
		}
	}
	return nil
}

// relievePooler ends the queued logins if a slow server has stopped PgBouncer. Until then a login may take any time.
func (w *watch) relievePooler(ctx context.Context) error {
	slow, err := w.listOlder(0)
	if err != nil || len(w.open) == 0 || !w.isAsleep() {
		return err
	}
	if time.Since(w.lastAsleep) > maxAwake {
		w.stalledSince = time.Now()
	}
	w.lastAsleep = time.Now()
	if len(slow) == 0 || time.Since(w.stalledSince) < grace && time.Since(w.lastDrain) > probation {
		return nil
	}
	w.report("PgBouncer serves no client", slow[0].server)
	w.lastDrain = time.Now()
	return w.drainQueue(ctx, slow)
}

// drainQueue aborts each connection to the servers of the slow ones as soon as it appears.
//
// Bounded: it runs for a fixed time.
func (w *watch) drainQueue(ctx context.Context, slow []connection) error {
	for end := time.Now().Add(drainTime); time.Now().Before(end); {
		found, err := w.listConnections()
		if err != nil {
			return err
		}
		for _, c := range found {
			if !slices.ContainsFunc(slow, func(s connection) bool { return s.server == c.server }) {
				continue
			}
			if err := w.abort(c); err != nil {
				return err
			}
		}
		if err := modules.Pause(ctx, drainInterval); err != nil {
			return err
		}
	}
	return nil
}

// report logs why logins fail, but not for each of them.
func (w *watch) report(harm string, server netip.AddrPort) {
	if time.Since(w.lastLog) > probation {
		w.lastLog = time.Now()
		fmt.Fprintf(w.log, "aborting LDAP logins: %s while they wait for %s; check that LDAP server\n", harm, server)
	}
}

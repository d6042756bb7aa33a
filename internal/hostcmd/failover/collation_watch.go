package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
)

// The least times between two surveys: while their result is expected to change, while it may, and otherwise.
const (
	urgentSurvey = 2 * time.Second
	usualSurvey  = 30 * time.Second
	rareSurvey   = 6 * time.Hour
)

// collationWatch runs beside the watch, since a rebuild can take hours.
type collationWatch struct {
	*member
	// retag ends the watch, so that systemd runs Retag as root.
	retag func(pgcollation.Providers)

	own        pgcollation.Libraries
	isReplaced bool
	readOn     string // the circumstances of own

	surveys    []pgcollation.Survey
	surveyedOn string
	surveyedAt time.Time
	surveyTook time.Duration
}

func (m *member) watchCollations(ctx context.Context, clusters <-chan *cluster, retag func(pgcollation.Providers)) {
	w := collationWatch{member: m, retag: retag}
	var logged string
	for c := range clusters {
		if err := w.look(ctx, c); err != nil && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			m.logf("collations: %s", logged)
		}
	}
}

func (w *collationWatch) look(ctx context.Context, c *cluster) error {
	postmaster := w.findPostmaster()
	// A procedure's temporary server does not run under Patroni.
	if state := c.members[w.Name].State; postmaster == 0 || state == "" || state == "stopped" {
		return nil
	}
	now := fmt.Sprint(postmaster)
	if libc, err := os.Stat("/usr/bin/getconf"); err == nil { // it comes with glibc
		now += fmt.Sprint(libc.ModTime())
	}
	if now != w.readOn {
		w.readOn = now
		w.own, w.isReplaced = readLibraries(ctx, postmaster)
	}
	if c.holder != w.Name || len(c.settings.Standby) > 0 {
		return w.lookAsReplica(ctx, c)
	}
	// Clients wait, so this does not leave the end of the promotion to the next look.
	for end := time.Now().Add(idleInterval); w.hasStandbySignal(); {
		if !w.isBlocked() || time.Now().After(end) || modules.Pause(ctx, 20*time.Millisecond) != nil {
			return nil
		}
	}
	return w.lookAsPrimary(ctx, c)
}

// survey repeats its queries when the circumstances change, and otherwise uses at most a twentieth of a core.
func (w *collationWatch) survey(ctx context.Context, r CollationRecord, interval time.Duration) error {
	changed := r.listChanged(w.own)
	now := fmt.Sprint(w.readOn, changed, r.Rebuild == nil)
	if now == w.surveyedOn && time.Since(w.surveyedAt) < max(interval, 20*perdatabase.Sessions*w.surveyTook) {
		return nil
	}
	began := time.Now()
	surveys, err := w.surveyAll(ctx, w.newScope(changed))
	if err == nil {
		w.surveys, w.surveyedOn, w.surveyedAt, w.surveyTook = surveys, now, time.Now(), time.Since(began)
	}
	return err
}

func (w *collationWatch) lookAsReplica(ctx context.Context, c *cluster) error {
	if _, exists := c.keys[CollationKey]; exists && c.holder == w.Name { // this cluster has become a standby
		return w.etcd.Delete(ctx, w.key(CollationKey))
	}
	var differing pgcollation.Providers
	if record := c.collationRecord(); !record.vouchesFor(w.own) || record.Stale == nil {
		interval := usualSurvey
		switch {
		case record.vouchesFor(w.own) && w.Tags.Differs != "": // it has yet to replay the rebuild
			interval = urgentSurvey
		case record.vouchesFor(w.own):
			interval = rareSurvey
		}
		if err := w.survey(ctx, record, interval); err != nil {
			return err
		}
		_, differing = listAffected(w.surveys)
	}
	if w.isBlocked() {
		// The proof of a promotion may have begun meanwhile, and its block must stay.
		if now, err := w.readCluster(ctx); err != nil || now.holder == w.Name && len(now.settings.Standby) == 0 {
			return err
		}
		if err := w.block(ctx, nil); err != nil {
			return err
		}
	}
	err := w.avoidIndexes(ctx, differing.Any())
	w.retag(differing)
	return err
}

func (w *collationWatch) lookAsPrimary(ctx context.Context, c *cluster) error {
	record := c.collationRecord()
	isChanged := record.listChanged(w.own).Any()
	switch {
	case isChanged && w.isReplaced && record.Rebuild == nil && !w.isBlocked():
		return nil // the server reports its former glibc, so the rebuild follows its restart
	case isChanged || record.Rebuild != nil || w.isBlocked():
		return w.rebuildAll(ctx, c, record)
	}
	interval := rareSurvey
	if record.Stale != nil || c.hasDifferingMember() {
		interval = urgentSurvey
	}
	if err := errors.Join(w.survey(ctx, record, interval), w.avoidIndexes(ctx, false)); err != nil {
		return err
	}
	next := CollationRecord{Primary: w.Name, Libraries: w.own}
	if at := slices.IndexFunc(w.surveys, isAffected); at >= 0 {
		s := w.surveys[at]
		next.Stale = &pgcollation.Survey{Database: s.Database, Stale: s.Stale, Providers: s.Providers}
	}
	if text := marshal(next); string(text) != string(c.keys[CollationKey].Value) {
		if _, err := w.etcd.Put(ctx, w.key(CollationKey), text, 0); err != nil {
			return err
		}
	}
	w.retag(pgcollation.Providers{})
	return nil
}

func (c *cluster) hasDifferingMember() bool {
	for _, key := range c.members {
		if key.Tags.Differs != "" {
			return true
		}
	}
	return false
}

// rebuildAll lets clients into each database as soon as its indexes are rebuilt, beginning with the quickest.
func (w *collationWatch) rebuildAll(ctx context.Context, c *cluster, former CollationRecord) error {
	if row, err := w.queryLocal(ctx, "SELECT pg_catalog.pg_is_in_recovery()"); err != nil || row[0] == "t" {
		return err
	}
	scope := w.newScope(former.listChanged(w.own))
	surveys, err := w.surveyAll(ctx, scope)
	if err != nil {
		return err
	}
	if former.Primary == w.Name && former.Rebuild != nil && !w.own.Changed(former.Libraries).Any() {
		surveys = lists.Filter(surveys, func(s pgcollation.Survey) bool { // it continues its own work
			return !isAffected(s) || slices.Contains(former.Rebuild.Blocked, s.Database)
		})
	}
	r := rebuilding{member: w.member, scope: scope, record: CollationRecord{Primary: w.Name, Libraries: w.own}}
	r.record.Rebuild = &Rebuild{Changed: scope.Changed}
	r.record.Rebuild.Blocked, _ = listAffected(surveys)
	for _, s := range surveys {
		r.record.Rebuild.Total += s.Indexes
	}
	if err := errors.Join(w.block(ctx, r.record.Rebuild.Blocked), r.publish(ctx)); err != nil {
		return err
	}
	if r.record.Rebuild.Total > 0 {
		w.awaitTags(ctx, c)
	}
	slices.SortStableFunc(surveys, func(a, b pgcollation.Survey) int {
		return cmp.Or(cmp.Compare(min(b.Indexes, 1), min(a.Indexes, 1)), cmp.Compare(a.RebuildTime(), b.RebuildTime()))
	})
	w.surveyedOn = ""
	return r.rebuildEach(ctx, surveys)
}

// awaitTags gives the replicas with the former libraries the time to stop using the indexes that are about to change.
func (w *collationWatch) awaitTags(ctx context.Context, c *cluster) {
	isPending := func(c *cluster) bool {
		for name, key := range c.members {
			if name != w.Name && key.Role == "replica" && key.State != "stopped" && key.Tags.Differs == "" {
				return true
			}
		}
		return false
	}
	for end := time.Now().Add(2 * idleInterval); isPending(c) && time.Now().Before(end); {
		if modules.Pause(ctx, busyInterval) != nil {
			return
		}
		if now, err := w.readCluster(ctx); err == nil {
			c = now
		}
	}
}

// rebuilding is one attempt to rebuild all databases.
type rebuilding struct {
	*member
	scope  pgcollation.Scope
	record CollationRecord
}

func (r *rebuilding) publish(ctx context.Context) error {
	_, err := r.etcd.Put(ctx, r.key(CollationKey), marshal(r.record), 0)
	return err
}

// retryPause follows a failure, such as duplicate keys, that only an operator can repair.
const retryPause = 10 * time.Second

func (r *rebuilding) rebuildEach(ctx context.Context, surveys []pgcollation.Survey) error {
	progress := r.record.Rebuild
	var failure error
	for _, s := range surveys {
		if err := r.rebuildDatabase(ctx, s.Database); err != nil {
			failure = fmt.Errorf("the database %q: %w", s.Database, err)
			continue
		}
		if isAffected(s) {
			r.logf("rebuilt %d indexes of the database %q, for %s", s.Indexes, s.Database, strings.Join(s.Stale, ", "))
			progress.Blocked = slices.DeleteFunc(progress.Blocked, func(name string) bool { return name == s.Database })
			// Once clients are back, the record must not have the database blocked again.
			if err := r.publish(ctx); err != nil {
				return err
			}
			if err := r.block(ctx, progress.Blocked); err != nil {
				return err
			}
		}
	}
	if failure == nil {
		r.record.Rebuild = nil
		return r.publish(ctx)
	}
	progress.Error = failure.Error()
	return errors.Join(failure, r.publish(ctx), modules.Pause(ctx, retryPause))
}

// rebuildDatabase publishes its progress, with the backend's use of the CPU as the pulse of a long sort.
func (r *rebuilding) rebuildDatabase(ctx context.Context, name string) error {
	var backend, done atomic.Int64
	ended := make(chan error)
	go func() {
		ended <- r.inDatabase(ctx, name, r.scope, func(c *pgclient.Conn) error {
			return runRebuild(ctx, c, r.scope, &backend, &done)
		})
	}()
	for progress, before := r.record.Rebuild, r.record.Rebuild.Done; ; {
		select {
		case err := <-ended:
			progress.Done = before + done.Load()
			return err
		case <-time.After(urgentSurvey):
			stat, _ := procfs.Local.ReadStat(int(backend.Load()))
			progress.Done, progress.Pulse = before+done.Load(), stat.CPU
			_ = r.publish(ctx) // the rebuild needs no etcd
		}
	}
}

func runRebuild(ctx context.Context, c *pgclient.Conn, s pgcollation.Scope, backend, done *atomic.Int64) error {
	reply, err := c.Query(ctx, pgcollation.BeginRebuild+"SELECT pg_catalog.pg_backend_pid()")
	if err != nil {
		return err
	}
	pid, _ := strconv.ParseInt(*reply.Rows[0][0], 10, 64)
	backend.Store(pid)
	if reply, err = c.Query(ctx, s.ListStatements()); err != nil {
		return err
	}
	for i, row := range reply.Rows {
		if _, err := c.Query(ctx, *row[0]); err != nil {
			return err
		}
		done.Store(int64(i)) // the first statement rebuilds nothing
	}
	_, err = c.Query(ctx, s.EndRebuild())
	return err
}

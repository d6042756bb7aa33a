package objects

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// lockedError is a database that its owner has closed, or in which VACUUM FULL or REINDEX SYSTEM locks a catalog.
type lockedError struct{ why string }

func (e *lockedError) Error() string { return e.why }

// lockedDatabases are those that cannot be read.
type lockedDatabases struct{ byName sync.Map }

func (l *lockedDatabases) add(name string, why *lockedError) { l.byName.Store(name, why) }

// check returns the lockedError of a database, or nil.
func (l *lockedDatabases) check(name string) error {
	stored, _ := l.byName.Load(name)
	why, _ := stored.(error)
	return why
}

// readCatalogLock also counts a lock that is only requested, since readers queue behind it.
const readCatalogLock = `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_lock_status() l
  JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) l.database
  WHERE datname OPERATOR(pg_catalog.=) :'name' AND locktype OPERATOR(pg_catalog.=) 'relation'
  AND relation OPERATOR(pg_catalog.<) 16384 AND mode OPERATOR(pg_catalog.=) 'AccessExclusiveLock'));
`

// loginTimeout ends a login that waits before lock_timeout applies, while its step still has time to find out why.
const loginTimeout = 50 * time.Second

// lockAwareServer returns a lockedError for a query that has failed at a locked catalog. It waits only once for each
// database.
type lockAwareServer struct {
	Server
	locked *lockedDatabases
}

// Query implements Server.
func (s lockAwareServer) Query(
	ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any,
) error {
	if database == "postgres" { // only a superuser can lock its catalogs
		return s.Server.Query(ctx, r, database, text, values, into)
	}
	if err := s.locked.check(database); err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	failure := s.Server.Query(asking, r, database, text, values, into)
	if failure == nil {
		return nil
	}
	var isLocked bool
	name := map[string]string{"name": database}
	_ = s.Server.Query(ctx, r, "postgres", readCatalogLock, name, &isLocked) // otherwise the first error stands
	if !isLocked {
		return failure
	}
	s.locked.add(database, &lockedError{"another session locks a system catalog of the database " + database})
	return s.locked.check(database)
}

// skipIfLocked skips a step that a lockedError keeps from being checked. A change that it has found still fails.
//
// Bounded: it does nothing.
func skipIfLocked(t notifier, step modules.Module) modules.Module {
	return modules.Func{Name: step.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := step.Check(ctx, r)
		locked, isLocked := errors.AsType[*lockedError](err)
		if !isLocked {
			return change, err
		}
		t.Warn("not checked: %s, since %v. Run site.yml again when that has ended", step, locked)
		skip := func(context.Context, modules.Host) error { return &modules.LeftError{Why: locked.Error()} }
		return &modules.Change{
			Label:   modules.VerbWait.Of("for access to " + step.String()),
			Summary: locked.Error(), Waits: true, Apply: skip,
		}, nil
	}}
}

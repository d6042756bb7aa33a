package census

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Query runs a script in a database, and returns psql's output. It is called concurrently.
type Query func(ctx context.Context, database, script string) ([]byte, error)

// Excuse reports whether a census goes on without the content of a database that psql has failed to read.
type Excuse func(database string, failure *modules.ExitError) bool

func excuseNone(string, *modules.ExitError) bool { return false }

// Take returns a snapshot of the catalogs of a server on this host. The server may be a replica. It goes on while its
// sessions work.
func Take(ctx context.Context, r modules.Reader, server postgres.Server) (*Census, error) {
	return TakeExcusing(ctx, r, server, excuseNone)
}

// TakeReadable is like Take, but goes on without the content of a database that cannot be read, and warns.
func TakeReadable(ctx context.Context, t *runner.Target, r modules.Reader, server postgres.Server) (*Census, error) {
	return TakeExcusing(ctx, r, server, func(database string, failure *modules.ExitError) bool {
		t.Warn("the database %s cannot be read, so its subscriptions, publications and unlogged tables are unknown: %v",
			database, failure)
		return true
	})
}

// standstill ends a census just before a query's own deadline would, which knows no cause.
const standstill = modules.DefaultDeadline - 2*time.Second

// tally counts the databases of a census.
type tally struct{ done, total atomic.Int64 }

func (t *tally) read(context.Context) (done, total int64) { return t.done.Load(), t.total.Load() }

// TakeExcusing is like Take, but marks the databases that excuse accepts as unread.
func TakeExcusing(ctx context.Context, r modules.Reader, server postgres.Server, excuse Excuse) (c *Census, err error) {
	query := func(ctx context.Context, database, script string) ([]byte, error) {
		return server.Read(ctx, r, database, script, nil)
	}
	var count tally
	activity := pggauge.Activity{
		What: "catalog snapshot", Unit: "databases", Count: count.read, Roles: []string{pgusers.Superuser},
		Timeout: standstill,
	}
	err = activity.Watch(ctx, r, func(ctx context.Context) (err error) {
		c, err = takeAll(ctx, query, excuse, &count)
		return err
	})
	return c, err
}

func takeAll(ctx context.Context, query Query, excuse Excuse, count *tally) (*Census, error) {
	c, err := takePublic(ctx, query, excuse, count)
	if err != nil {
		return nil, err
	}
	var more restrictedData
	if err := queryJSON(ctx, query, "postgres", readRestricted, &more); err != nil {
		return nil, err
	}
	more.addTo(c)
	if err := c.findUnloggedOfClosed(ctx, query); err != nil {
		return nil, err
	}
	if len(more.Layouts) == 0 {
		return c, nil
	}
	if err := queryJSON(ctx, query, "postgres", buildSharedQuery(more.Layouts), c); err != nil {
		return nil, err
	}
	return c, nil
}

// Sessions is what the sessions of a census on another host do at one moment.
type Sessions struct {
	IsWorking bool   `json:"working"`
	Cause     string `json:"cause"` // what one of them waits for
}

// TakeUnprivileged returns a snapshot of the catalog data that any role may read. It omits Shared, password types and
// subscription positions. It also omits settings that the role cannot see or that its session overrides.
//
// It goes on for as long as observe finds its sessions at work.
func TakeUnprivileged(ctx context.Context, query Query, observe func(context.Context) Sessions) (c *Census, err error) {
	var count tally
	var cause string
	reading := gauge.Reading{What: "catalog snapshot", Unit: "databases", Pulse: 1}
	read := func(ctx context.Context) (gauge.Reading, error) {
		now := observe(ctx)
		if now.IsWorking {
			reading.Pulse++
		}
		if ctx.Err() == nil {
			cause = now.Cause
		}
		reading.Done, reading.Total = count.read(ctx)
		return reading, nil
	}
	err = gauge.Watch(ctx, standstill, read, func(ctx context.Context) (err error) {
		c, err = takePublic(ctx, query, excuseNone, &count)
		return err
	})
	return c, pggauge.AddCause(err, func() string { return cause })
}

func takePublic(ctx context.Context, query Query, excuse Excuse, count *tally) (*Census, error) {
	c := &Census{}
	if err := queryJSON(ctx, query, "postgres", readCluster, c); err != nil {
		return nil, err
	}
	for _, d := range c.Databases {
		if d.AcceptsConnections() {
			count.total.Add(1)
		}
	}
	outcomes, err := perdatabase.Try(ctx, c.Databases, func(ctx context.Context, d Database) (_ Content, err error) {
		if !d.AcceptsConnections() {
			return d.Content, nil
		}
		if err = queryJSON(ctx, query, d.Name, readContent, &d.Content); err == nil {
			count.done.Add(1)
		}
		return d.Content, err
	})
	if err != nil {
		return nil, err
	}
	for i, o := range outcomes {
		d := &c.Databases[i]
		switch exit, hasFailed := errors.AsType[*modules.ExitError](o.Err); {
		case o.Err == nil:
			d.Content = o.Result
		case hasFailed && excuse(d.Name, exit):
			d.IsUnread = true
		default:
			return nil, o.Err
		}
	}
	return c, nil
}

func queryJSON[Part Census | Content | restrictedData | closedData](ctx context.Context, query Query,
	database, script string, into *Part,
) error {
	output, err := query(ctx, pgtext.Unescape(database), script)
	if err != nil {
		return fmt.Errorf("cannot read the catalogs of the database %s: %w", database, err)
	}
	if err := json.Unmarshal(pgtext.Escape(output), into); err != nil {
		return fmt.Errorf("cannot read the catalogs of the database %s: psql printed no JSON: %w", database, err)
	}
	return nil
}

// restrictedData is what only a superuser may read.
type restrictedData struct {
	Passwords map[string]string `json:"passwords"` // password types, by role
	Positions map[string]string `json:"positions"` // by replication origin
	Settings  map[string]string `json:"settings"`  // server-wide values of the settings that the session overrides
	Layouts   []catalogLayout   `json:"layouts"`
}

func (r restrictedData) addTo(c *Census) {
	for i, role := range c.Roles {
		if kind, known := r.Passwords[role.Name]; known {
			c.Roles[i].Password = kind
		}
	}
	for _, database := range c.Databases {
		for i, subscription := range database.Subscriptions {
			if position, known := r.Positions[subscription.Origin]; known {
				database.Subscriptions[i].Position = position
			}
		}
	}
	if c.Settings == nil {
		c.Settings = map[string]string{}
	}
	for name, value := range r.Settings {
		c.Settings[name] = value
	}
}

package census

import (
	"context"
	"encoding/json"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Query runs a script in a database, and returns psql's output. It is called concurrently.
type Query func(ctx context.Context, database, script string) ([]byte, error)

// maxSessions is how many databases are read at once.
const maxSessions = 4

// Take returns a snapshot of the catalogs of a server on this host. The server may be a replica.
func Take(ctx context.Context, r modules.Reader, server postgres.Server) (*Census, error) {
	return TakeAsSuperuser(ctx, func(ctx context.Context, database, script string) ([]byte, error) {
		return server.Read(ctx, r, database, script, nil)
	})
}

// TakeAsSuperuser is like Take, but runs its SQL through the given query function.
func TakeAsSuperuser(ctx context.Context, query Query) (*Census, error) {
	c, err := TakeUnprivileged(ctx, query)
	if err != nil {
		return nil, err
	}
	var more restrictedData
	if err := queryJSON(ctx, query, "postgres", readRestricted, &more); err != nil {
		return nil, err
	}
	more.addTo(c)
	return c, nil
}

// TakeUnprivileged returns a snapshot of the catalog data that any role may read. It omits password types and
// subscription positions. It also omits settings that the role cannot see or that its session overrides.
func TakeUnprivileged(ctx context.Context, query Query) (*Census, error) {
	c := &Census{}
	if err := queryJSON(ctx, query, "postgres", readCluster, c); err != nil {
		return nil, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxSessions)
	for i, database := range c.Databases {
		if database.AcceptsConnections() {
			group.Go(func() error { return queryJSON(ctx, query, database.Name, readContent, &c.Databases[i].Content) })
		}
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return c, nil
}

func queryJSON[Part Census | Content | restrictedData](ctx context.Context, query Query, database, script string,
	into *Part,
) error {
	output, err := query(ctx, database, script)
	if err != nil {
		return fmt.Errorf("cannot read the catalogs of the database %s: %w", database, err)
	}
	if err := json.Unmarshal(output, into); err != nil {
		return fmt.Errorf("cannot read the catalogs of the database %s: psql printed no JSON: %w", database, err)
	}
	return nil
}

// restrictedData is what only a superuser may read.
type restrictedData struct {
	Passwords map[string]string `json:"passwords"` // password types, by role
	Positions map[string]string `json:"positions"` // by replication origin
	Settings  map[string]string `json:"settings"`  // server-wide values of the settings that the session overrides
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

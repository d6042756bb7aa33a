// Package census lets a procedure verify its outcome. A census is a snapshot of a server's catalogs. The procedure
// takes one before its first change, announces the differences that it expects, and takes another before it admits
// clients:
//
//	before, err := census.Take(ctx, t, server)
//	plan := census.Plan{before.EmptyUnlogged(), before.LoseSlots(names)}
//	plan.Announce(t)
//	err = plan.RequireConsent(hasConsent, t.Cluster)
//	...
//	err = plan.Verify(before, after)
//
// A census reads only catalogs, and holds only digests of passwords. Its names are escaped as by package pgtext.
package census

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Census is a snapshot of a server's objects. Its JSON is stored on hosts, so fields may be added but not renamed.
type Census struct {
	Major       int          `json:"major"`
	Databases   []Database   `json:"databases"` // all but template0
	Roles       []Role       `json:"roles"`     // all but the predefined ones
	Slots       []Slot       `json:"slots"`     // the logical slots that a client can use
	Tablespaces []Tablespace `json:"tablespaces"`
	// Settings are the server settings that affect query results or what a database can use.
	Settings map[string]string `json:"settings"`
	Prepared PreparedList      `json:"prepared,omitempty"`
	// Shared holds the shared catalogs by name. It is empty without a superuser's privileges.
	Shared map[string]Catalog `json:"shared,omitempty"`

	Format release.Format `json:"format"`
}

// Database describes a database and its content. Unless IsRead, Content has at most unnamedTables.
type Database struct {
	Name              string   `json:"name"`
	Owner             string   `json:"owner"`
	AllowsConnections bool     `json:"allows_connections"`
	ConnectionLimit   int      `json:"connection_limit"`
	Locale            string   `json:"locale"` // the encoding, LC_COLLATE and LC_CTYPE
	Privileges        []string `json:"privileges"`
	Settings          []string `json:"settings"`            // from ALTER DATABASE
	IsUnread          bool     `json:"is_unread,omitempty"` // it accepts connections, but its content could not be read
	Content
}

// invalidLimit is the connection limit of a database whose DROP DATABASE has begun.
const invalidLimit = -2

// IsInvalid reports whether DROP DATABASE has begun on the database.
func (d Database) IsInvalid() bool { return d.ConnectionLimit == invalidLimit }

// AcceptsConnections reports whether a superuser can connect to the database.
func (d Database) AcceptsConnections() bool { return d.AllowsConnections && !d.IsInvalid() }

// IsRead reports whether the database's content is known.
func (d Database) IsRead() bool { return d.AcceptsConnections() && !d.IsUnread }

// Content holds the objects of a database that can be listed only while connected to that database.
type Content struct {
	Extensions    []Extension    `json:"extensions"`
	Libraries     []string       `json:"libraries"` // used by its functions, such as $libdir/vector
	Dictionaries  []Dictionary   `json:"dictionaries"`
	Subscriptions []Subscription `json:"subscriptions"`
	Publications  []Publication  `json:"publications"`
	Unlogged      []Unlogged     `json:"unlogged"`
}

// Extension is an installed extension.
type Extension struct {
	Name    string `json:"name"`
	Version string `json:"version"`
}

// Dictionary is a text search dictionary that is not built in.
type Dictionary struct {
	Name     string `json:"name"`
	Template string `json:"template"`
	Options  string `json:"options"` // such as: stopwords = 'english'
}

// Subscription is a logical replication subscription, without its connection string.
type Subscription struct {
	Name         string   `json:"name"`
	Origin       string   `json:"origin"` // the replication origin that holds its position
	Enabled      bool     `json:"enabled"`
	Slot         string   `json:"slot"`
	Publications []string `json:"publications"`
	Tables       []string `json:"tables"`
	Syncing      []string `json:"syncing"`  // the tables whose initial copy is not finished
	Position     string   `json:"position"` // in the publisher's WAL; "" if there is none or it is not readable
}

// Publication is a logical replication publication.
type Publication struct {
	Name      string   `json:"name"`
	AllTables bool     `json:"all_tables"`
	Tables    []string `json:"tables"`
}

// Unlogged is an unlogged table, or an unlogged sequence that no unlogged table owns.
type Unlogged struct {
	Name string `json:"name"`
	// HasData is false on a replica. It is also true for a table whose rows were deleted but not yet vacuumed.
	HasData bool `json:"has_data"`
}

// Role is a role with its attributes and memberships.
type Role struct {
	Name       string   `json:"name"`
	Attributes []string `json:"attributes"` // such as LOGIN, NOINHERIT and CONNECTION LIMIT 5
	Password   string   `json:"password"`   // md5, scram-sha-256 or none; "" if it is not readable
	MemberOf   []string `json:"member_of"`  // such as: readers (INHERIT, SET)
	Settings   []string `json:"settings"`   // from ALTER ROLE
}

// Slot is a logical replication slot.
type Slot struct {
	Name     string `json:"name"`
	Database string `json:"database"`
	Plugin   string `json:"plugin"`
	Active   bool   `json:"active"`
}

// Tablespace is a user-defined tablespace.
type Tablespace struct {
	Name  string `json:"name"`
	Owner string `json:"owner"`
}

// maxFileBytes limits the size of a stored census.
const maxFileBytes = 64 << 20

// File returns the path where a host stores a procedure's census (a snapshot of the catalogs), so that a later run can
// resume. A census is too large for etcd.
func File(v *runner.View, procedure string) string {
	return "/var/lib/pgrun/" + v.Cluster + "." + procedure + ".census.json"
}

// Save writes the catalog snapshot to a file that only root can read.
func (c *Census) Save(ctx context.Context, h modules.Host, file string) error {
	return saveJSON(ctx, h, file, c)
}

// Load returns a saved catalog snapshot, or nil if there is none. The file may be missing if an earlier pgrun release
// began the procedure.
func Load(ctx context.Context, r modules.Reader, file string) (*Census, error) {
	c, err := loadJSON[Census](ctx, r, file)
	if c == nil {
		return nil, err
	}
	c.markUnread()
	return c, nil
}

func saveJSON[T Census | Result](ctx context.Context, h modules.Host, file string, value *T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if err := h.MakeDir(ctx, path.Dir(file), modules.Attributes{}); err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: file, Data: text, Attributes: modules.Root(0o600)})
}

func loadJSON[T Census | Result](ctx context.Context, r modules.Reader, file string) (*T, error) {
	text, err := r.ReadFile(ctx, file, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	value := new(T)
	if err := json.Unmarshal(text, value); err != nil {
		return nil, fmt.Errorf("cannot parse the catalog snapshot in %s: %w", file, err)
	}
	return value, nil
}

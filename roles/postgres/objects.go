package postgres

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/runner"
)

// DatabaseRole is a role inside the database server.
type DatabaseRole struct {
	// The role's name.
	Name string `yaml:"name"`
	// The password: printable ASCII, at least 8 bytes. The host computes a SCRAM-SHA-256 verifier from it, so the password
	// never reaches the server or its log. A role without a password cannot log in over TCP. If this key is omitted, an
	// existing password is kept.
	Password config.Secret `yaml:"password"`
	// Makes a role that cannot log in and only groups others.
	NoLogin bool `yaml:"nologin"`
	// Makes the role a superuser, which bypasses all permission checks.
	Superuser bool `yaml:"superuser"`
	// Lets the role create databases.
	CreateDB bool `yaml:"createdb"`
	// Lets the role create roles.
	CreateRole bool `yaml:"createrole"`
	// Lets the role stream the WAL.
	Replication bool `yaml:"replication"`
	// Lets the role bypass row-level security.
	BypassRLS bool `yaml:"bypassrls"`
	// The maximum number of concurrent connections of the role. -1 means no limit. So does 0, the default, except with
	// cluster.hardening: the limit is then 10 less than max_connections.
	ConnectionLimit int `yaml:"connection_limit"`
	// The roles that this role is a member of and inherits privileges from. Other memberships get a warning and stay,
	// unless member_of_exact is true. A role created with NOINHERIT keeps that attribute, and gets these privileges only
	// through SET ROLE.
	MemberOf []string `yaml:"member_of"`
	// Revokes memberships that member_of does not list. It is false by default,
	// since applications may grant some themselves.
	MemberOfExact bool `yaml:"member_of_exact"`
	// When the password expires: 2026-12-31 (the start of that day, in UTC), 2026-12-31T18:00:00+01:00, or infinity. If
	// omitted, the date is left unchanged, so that deleting the line does not reactivate an expired role.
	ValidUntil string `yaml:"valid_until"`
	// Default settings for the role's sessions. If given, the role's other settings are reset; {} resets all. `role` may
	// name one of member_of: sessions then act as that role, which owns the tables that they create.
	Settings map[string]any `yaml:"settings"`
	// Like settings, but for the role's sessions in one database. The key is the database's name.
	SettingsIn map[string]map[string]any `yaml:"settings_in"`
	// Whether the role exists: present, the default, or absent. If a role to be dropped owns objects, has privileges or is
	// connected, the run fails before changing anything and reports why. Removing the entry does not drop the role.
	State string `yaml:"state"`
}

// Database is a database of the cluster.
type Database struct {
	// The database's name.
	Name string `yaml:"name"`
	// The role that owns the database; the default is postgres. An existing database is transferred to this role. Its
	// tables keep their owner, with a warning. The postgres database stays owned by postgres, because Patroni and pgrun
	// use it.
	Owner string `yaml:"owner"`
	// Schemas to create in this database. Other schemas are left alone, and none is dropped.
	Schemas []Schema `yaml:"schemas"`
	// Extensions to create in this database, in addition to those in postgres.extensions.
	Extensions []Extension `yaml:"extensions"`
	// What roles other than the owner may do in the database.
	Grants []Grant `yaml:"grants"`
	// The encoding of a new database. The default is the cluster's, UTF8.
	Encoding string `yaml:"encoding"`
	// The libc locale of a new database, such as sv_SE.UTF-8. pgrun generates it on every host. The default is the
	// cluster's, patroni.locale.
	Locale string `yaml:"locale" elsewhere:"lc_collate lc_ctype"`
	// The locale provider of a new database: libc, icu or builtin. It is derived from icu_locale, builtin_locale or
	// locale; without any of them it is the cluster's.
	LocaleProvider string `yaml:"locale_provider" config:"lower"`
	// ICU's locale of a new database, as a language tag: sv-SE, de-u-co-phonebk.
	ICULocale string `yaml:"icu_locale"`
	// Rules that change the order of icu_locale, such as "&V << w". They need PostgreSQL 16.
	ICURules string `yaml:"icu_rules"`
	// The builtin locale of a new database: C or C.UTF-8, which need version 17, or PG_UNICODE_FAST, which needs 18.
	BuiltinLocale string `yaml:"builtin_locale"`
	// The default tablespace of a new database. pgrun does not move an existing one.
	Tablespace string `yaml:"tablespace"`
	// Default settings for sessions in the database. If given, the database's other settings are reset; {} resets all.
	Settings map[string]any `yaml:"settings"`
	// Whether the database exists: present, the default, or absent. Removing the entry does not drop the database.
	State string `yaml:"state"`
	// The database's name again, to confirm that its data may be deleted. Without it, state: absent does not drop the
	// database. A database is not dropped while it has sessions on the leader, or clients at a pooler. Direct sessions on
	// replicas are not counted, and with --local neither are a pooler's idle clients.
	DropData string `yaml:"drop_data"`
}

// Schema is a schema in a database. It can be written as just its name.
type Schema struct {
	// The schema's name.
	Name string `yaml:"name"`
	// The role that owns the schema. An existing schema is transferred to it, without its tables. By default a new schema
	// belongs to the database's owner, and an existing one keeps its owner.
	Owner string `yaml:"owner"`
}

// UnmarshalText reads the short form, which is just the name.
func (s *Schema) UnmarshalText(text []byte) error {
	s.Name = string(text)
	return nil
}

// Grant lists a role's privileges in a database. Privileges that no entry mentions are left unchanged.
type Grant struct {
	// The role that gets the privileges; public is everybody.
	To string `yaml:"to"`
	// Privileges on the database itself: connect, create or temporary. PostgreSQL grants connect and temporary to public
	// by default.
	Database []string `yaml:"database"`
	// The schema of the objects below; the default is public. The role also gets usage on the schema. If the schema does
	// not exist, pgrun grants nothing in it and warns.
	Schema string `yaml:"schema"`
	// Applies the grant to all schemas instead of one, also to those that the roles of created_by add later. Schemas of
	// other superusers are left out, except public, since extensions keep their tables there.
	AllSchemas bool `yaml:"all_schemas"`
	// Lets the role create objects in the schema.
	Create bool `yaml:"create"`
	// Privileges on all tables and views of the schema: select, insert, update,
	// delete, truncate, references or trigger.
	Tables []string `yaml:"tables"`
	// Privileges on all sequences of the schema: usage, select or update.
	Sequences []string `yaml:"sequences"`
	// The execute privilege on all functions and procedures of the schema. Functions that an extension withholds from
	// public are excluded, because they are dangerous: a role that may execute dblink's dblink_connect_u can become the
	// superuser. PostgreSQL grants execute to public by default. Revoking it from public with `state: absent` also covers
	// future functions. This applies to all schemas of the database, since PostgreSQL cannot limit it to one schema.
	Functions []string `yaml:"functions"`
	// The roles whose future tables, sequences and functions get the same privileges (default privileges). The default is
	// the database's owner, and the schema's owner in `schemas`; [] means none. For functions that a superuser creates,
	// the privileges are granted only by the next run.
	CreatedBy *[]string `yaml:"created_by"`
	// Whether the role has these privileges: present, the default, or absent, which revokes them regardless of who granted
	// them. Removing the entry does not revoke them.
	State string `yaml:"state"`
}

// Extension is an extension in a database. It can be written as just its name.
type Extension struct {
	// The extension's name, as in CREATE EXTENSION: vector, not pgvector.
	Name string `yaml:"name"`
	// The schema for the extension's objects. pgrun creates the schema if it is missing. The default is public, or the
	// schema that the extension requires. The extension's script runs as a superuser, so pgrun does not run an
	// untrusted one in a schema where other roles could plant functions. Most extensions, PostGIS too, are created apart
	// and then moved. The others need a schema owned by postgres, such as `extensions`, in the search_path.
	Schema string `yaml:"schema"`
	// Whether the extension exists: present, the default, or absent. It is not dropped while other objects in the database
	// depend on it.
	State string `yaml:"state"`
}

// UnmarshalText reads the short form, which is just the name.
func (e *Extension) UnmarshalText(text []byte) error {
	e.Name = string(text)
	return nil
}

// wantedObjects returns the database objects that the inventory describes.
func (r *Role) wantedObjects() *objects.Wanted {
	return &objects.Wanted{
		Roles: lists.Map(r.Roles, DatabaseRole.toObject), Databases: lists.Map(r.Databases, Database.toObject),
		Tablespaces: lists.Map(r.Tablespaces, func(s Tablespace) objects.Tablespace { return objects.Tablespace(s) }),
		Extensions:  lists.Map(r.Extensions, Extension.toObject), Parameters: r.effectiveParameters(),
	}
}

func (d DatabaseRole) toObject() objects.Role { return objects.Role(d) }

func (e Extension) toObject() objects.Extension { return objects.Extension(e) }

func (d Database) toObject() objects.Database {
	return objects.Database{
		Name: d.Name, Owner: d.Owner, Tablespace: d.Tablespace, State: d.State, DropData: d.DropData,
		Encoding: d.Encoding, Locale: d.Locale, LocaleProvider: d.LocaleProvider, ICULocale: d.ICULocale,
		ICURules: d.ICURules, BuiltinLocale: d.BuiltinLocale, Settings: d.Settings,
		Extensions: lists.Map(d.Extensions, Extension.toObject),
		Schemas:    lists.Map(d.Schemas, func(s Schema) objects.Schema { return objects.Schema(s) }),
		Grants:     lists.Map(d.Grants, func(g Grant) objects.Grant { return objects.Grant(g) }),
	}
}

// Objects makes the database roles, databases and extensions match the inventory. It must run on the leader. It refuses
// impossible changes before changing anything.
//
// "own" lists the database roles that Patroni and pgrun use. "report" enables warnings about settings that are not in
// the inventory. "admits" decides whether the cluster may get its first application role or database; if it returns
// false, the inventory's objects are skipped.
func (r *Role) Objects(ctx context.Context, t *runner.Target, s Server, own []DatabaseRole, report bool,
	admits func(context.Context, *runner.Target) bool,
) error {
	return r.wantedObjects().Ensure(ctx, t, s, lists.Map(own, DatabaseRole.toObject), report, admits)
}

// RefuseUncreatable refuses new databases whose tablespace or ICU locale the leader does not have.
func (r *Role) RefuseUncreatable(ctx context.Context, reader modules.Reader, leader Server) error {
	return r.wantedObjects().RefuseUncreatable(ctx, reader, leader)
}

// CheckObjects is like RefuseUncreatable. It also refuses extensions that the leader does not have, and the drop of a
// database or role that has clients at a pooler.
func (r *Role) CheckObjects(ctx context.Context, t *runner.Target, leader Server) error {
	wanted := r.wantedObjects()
	if err := wanted.RefuseUncreatable(ctx, t, leader); err != nil {
		return err
	}
	if err := wanted.RefusePooledDrops(ctx, t, leader); err != nil {
		return err
	}
	installed, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(r.PackageNames(leader.Major), func(name string) bool { return !installed[name].Installed() }) {
		return nil // that package may provide the extension
	}
	return wanted.RefuseUnavailable(ctx, t, leader)
}

// Logins returns the inventory's roles that can log in with a password, database owners first.
func (r *Role) Logins() []runner.Login {
	var owners, others []runner.Login
	for _, role := range r.Roles {
		if role.NoLogin || role.State == objects.Absent || !role.Password.IsSet() {
			continue
		}
		i := slices.IndexFunc(r.Databases, func(d Database) bool {
			return d.Owner == role.Name && d.State != objects.Absent
		})
		if i < 0 {
			others = append(others, runner.Login{Role: role.Name, Database: "postgres", Password: role.Password})
			continue
		}
		owners = append(owners, runner.Login{Role: role.Name, Database: r.Databases[i].Name, Password: role.Password})
	}
	return append(owners, others...)
}

// DatabaseNames returns the names in postgres.databases, except those with `state: absent`.
func (r *Role) DatabaseNames() []string {
	var names []string
	for _, db := range r.Databases {
		if db.State != objects.Absent {
			names = append(names, db.Name)
		}
	}
	return names
}

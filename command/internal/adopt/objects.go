package adopt

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/pgbouncer"
)

// role is a role of the source, as written to the inventory. It omits valid_until and settings, so that
// site.yml leaves them unchanged.
type role struct {
	Name        string
	Password    *yaml.Node `yaml:",omitempty"` // only for an import
	NoLogin     bool       `yaml:",omitempty"`
	Superuser   bool       `yaml:",omitempty"`
	CreateDB    bool       `yaml:",omitempty"`
	CreateRole  bool       `yaml:",omitempty"`
	Replication bool       `yaml:",omitempty"`
	BypassRLS   bool       `yaml:",omitempty"`
	Limit       int        `yaml:"connection_limit,omitempty"`
	MemberOf    []string   `yaml:"member_of,omitempty"`
	NoInherit   bool       `yaml:"-"`
	MD5         bool       `yaml:"-"`
	NoPassword  bool       `yaml:"-"`
	Groups      []string   `yaml:"-"` // the role itself, and all roles it is a direct or indirect member of
}

type database struct {
	Name                            string
	Owner                           string `yaml:",omitempty"`
	Encoding, Locale                string
	ICULocale                       string `yaml:"icu_locale,omitempty"`
	ICURules                        string `yaml:"icu_rules,omitempty"`
	BuiltinLocale                   string `yaml:"builtin_locale,omitempty"`
	Tablespace                      string `yaml:",omitempty"`
	CType, Provider, ProviderLocale string `yaml:"-"`
	Closed, Template                bool   `yaml:"-"`
	hasTables                       bool   // other than a service's
}

type tablespace struct{ Name, Location, Owner string }

type slot struct {
	Name             string `yaml:"-"`
	Database, Plugin string
}

func ownRoles() []string {
	return []string{pgusers.Replicator, pgusers.RewindUser, pgusers.Probe, pgusers.Monitor, pgbouncer.Name}
}

// loginRoles returns the roles that applications can log in as.
func (s *Source) loginRoles() []role {
	return slices.DeleteFunc(slices.Clone(s.Roles), func(r role) bool {
		return r.NoLogin || s.isReserved(r.Name) && s.isImport() ||
			r.Name == superuser || slices.Contains(ownRoles(), r.Name)
	})
}

// warnOfLogins warns about roles that will not be able to log in as they do on the source.
func (s *Source) warnOfLogins() {
	var unpooled, noPassword []string
	for _, r := range s.loginRoles() {
		if r.Superuser || r.Replication {
			unpooled = append(unpooled, r.Name)
		}
		if r.NoPassword {
			noPassword = append(noPassword, r.Name)
		}
	}
	s.addWarning(unpooled, "PgBouncer rejects roles with SUPERUSER or REPLICATION: %s. "+
		"These roles must connect to HAProxy or to the database hosts")
	s.addWarning(noPassword, "these roles have no password, so they cannot log in: %s. "+
		"Set their passwords on the source, or add a rule for them to postgres.hba")
}

func (s *Source) copiedRoles() (described []role) {
	var taken, md5 []string
	for _, r := range s.Roles {
		if r.MD5 && !r.NoLogin && r.Name != superuser {
			md5 = append(md5, r.Name)
		}
		switch {
		case slices.Contains(ownRoles(), r.Name):
			taken = append(taken, r.Name)
		case r.Name == superuser, strings.HasPrefix(r.Name, "pg_"):
		case r.Limit != 0: // 0 means unlimited in the inventory, so a role with limit 0 is left out
			r.Limit = max(r.Limit, 0)
			described = append(described, r)
		}
	}
	s.addWarning(md5, "THESE ROLES WILL BE LOCKED OUT, since their passwords are stored as md5 and pgrun accepts only "+
		"scram-sha-256: %s. Before the switchover, set the same passwords again on the source, in psql: "+
		`SET password_encryption = 'scram-sha-256'; and then \password ROLE`)
	s.addWarning(taken, "the source has roles that pgrun reserves for itself: %s. pgrun will overwrite their "+
		"attributes, and set their passwords from the files in secrets/. To keep a role's password, "+
		"save it in that role's file before you run site.yml; the file for replicator is secrets/replication")
	if !slices.ContainsFunc(s.Roles, func(r role) bool { return r.Name == superuser && r.Superuser && !r.NoLogin }) {
		s.addWarning([]string{superuser}, "the source has no superuser %[1]s that can log in, but Patroni needs that role: "+
			"before site.yml, run CREATE ROLE %[1]s SUPERUSER LOGIN on the source (ALTER ROLE if the role exists)")
	}
	return described
}

func (s *Source) copiedDatabases() (described []database) {
	var closed []string
	needed, generated := slices.Clone(s.locales), []string{"c", "posix", "c.utf8"}
	for _, d := range s.Databases {
		if s.isImport() && d.Name == "postgres" { // it keeps the new cluster's locale
			continue
		}
		needed = append(needed, d.Locale, d.CType)
		if d.Name == "template0" || d.Name == "template1" {
			continue
		}
		if d.Closed {
			closed = append(closed, d.Name)
			continue
		}
		if s.isImport() {
			d.Owner = s.importedName(d.Owner)
		}
		if d.Name == "postgres" && d.Owner != superuser {
			d.Owner = "" // the inventory allows no other owner; omitting it keeps the current one
		}
		switch d.Provider {
		case "i":
			d.ICULocale = d.ProviderLocale
		case "b":
			d.BuiltinLocale = d.ProviderLocale
		}
		described, generated = append(described, d), append(generated, normalizeLocale(d.Locale))
	}
	s.addWarning(closed, "these databases allow no connections, so their extensions are not known: %s. An adoption "+
		"still copies them, but an import needs the right to connect")
	s.addWarning(slices.DeleteFunc(needed, func(name string) bool {
		return slices.Contains(generated,
			normalizeLocale(name))
	}),
		"the source also uses the locales %s, which the inventory does not name: before site.yml, "+
			"generate them on all database hosts, with /etc/locale.gen and locale-gen")
	return described
}

// normalizeLocale maps spellings such as en_US.UTF-8 and en_US.utf8 to the same string.
func normalizeLocale(locale string) string {
	return strings.ToLower(strings.ReplaceAll(locale, "-", ""))
}

// joinNames joins names for a message, and quotes those with spaces or control characters. The names are untrusted,
// because any user of the source server may have chosen them.
func joinNames(names []string) string {
	names = sortedUnique(names)
	for i, name := range names {
		if strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
			names[i] = strconv.Quote(name)
		}
	}
	return strings.Join(names, ", ")
}

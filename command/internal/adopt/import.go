package adopt

import (
	"cmp"
	"errors"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/pgextension"
)

const (
	oldestImported = 12
	newImportRole  = "importer" // for a user who logs in as a role that postgres.roles cannot have
	preloads       = "shared_preload_libraries"
)

var (
	networksKey = regexp.MustCompile(`(?m)^ +networks: \[[^]]*`)
	// unimported matches settings that a newer version or another machine may reject.
	unimported = regexp.MustCompile(`^(operator_precedence_warning|vacuum_cleanup_index_scale_factor|` +
		`old_snapshot_threshold|temp_tablespaces)$`)
	// goneIn19 matches the settings that PostgreSQL 19 lacks, or no longer lets anybody change.
	goneIn19 = regexp.MustCompile(`^(escape_string_warning|io_workers|standard_conforming_strings)$`)
)

func (s *Source) isImport() bool { return s.whyImport != "" }

func (s *Source) classifyRoles() {
	var names, superusers []string
	for _, r := range s.Roles {
		names = append(names, r.Name)
		if r.Superuser {
			superusers = append(superusers, r.Name)
		}
	}
	s.vendorRoles, s.newNames = importer.ListVendorRoles(names), importer.MapRoleNames(names, superusers)
}

// isReserved reports whether no client can log in to the new cluster under a name.
func (s *Source) isReserved(name string) bool {
	return importer.IsOwnRole(name) || slices.Contains(s.vendorRoles, name)
}

func (s *Source) importRole() string {
	if s.isReserved(s.address.login.User) {
		return newImportRole
	}
	return s.address.login.User
}

// passwordFile returns the file for a role's existing password. init generates none for a name with "_".
func passwordFile(name string) string { return "secrets/role_" + url.QueryEscape(name) }

func referToFile(path string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!file", Value: path}
}

func (s *Source) hasImportRole() bool {
	return slices.ContainsFunc(s.Roles, func(r role) bool { return r.Name == s.importRole() })
}

// importedName returns the name that the import gives a role.
func (s *Source) importedName(name string) string { return cmp.Or(s.newNames[name], name) }

// importedGroups returns the role's member_of. The import itself copies the memberships that this key cannot express.
func (s *Source) importedGroups(r role) (groups []string) {
	for _, group := range r.MemberOf {
		if name := s.importedName(group); !r.NoInherit && !importer.IsOwnRole(name) { // postgres would make it a superuser
			groups = append(groups, name)
		}
	}
	return groups
}

// importedRoles describes the roles as the import creates them, so that site.yml changes none.
func (s *Source) importedRoles() (described []role) {
	for _, r := range s.Roles {
		isForClients := !importer.IsOwnRole(r.Name) || r.Name == superuser // unlike the role of the source's pooler
		r.Name, r.MemberOf = s.importedName(r.Name), s.importedGroups(r)
		if importer.IsOwnRole(r.Name) || strings.HasPrefix(r.Name, "pg_") {
			continue
		}
		if slices.Contains(s.vendorRoles, r.Name) {
			r.NoLogin, r.Replication, r.Limit = true, false, -1
		}
		r.NoLogin, r.Limit = r.NoLogin || r.Limit == 0, max(r.Limit, 0) // 0 means unlimited in the inventory
		if r.Name == s.importRole() || isForClients && !r.NoLogin && (r.MD5 || !s.Superuser) {
			r.Password = referToFile(passwordFile(r.Name))
		}
		described = append(described, r)
	}
	if !s.hasImportRole() {
		described = append(described, role{Name: newImportRole, Password: referToFile("secrets/" + newImportRole)})
	}
	return described
}

// importedSection describes a cluster that can subscribe to all databases, and publish them back.
func (s *Source) importedSection(members int) section {
	s.Slots = nil
	s.extensions = slices.DeleteFunc(s.extensions, importer.IsVendorExtension)
	s.excludeExtensions()
	s.Tablespaces = slices.DeleteFunc(s.Tablespaces, s.isVendorTablespace)
	for i, t := range s.Tablespaces {
		s.Tablespaces[i].Owner = s.importedName(t.Owner)
	}
	s.adaptSettings()
	parameters, libraries := s.copiedParameters()
	databases := s.copiedDatabases()
	workers := len(databases) + 4 // also for the database postgres, and for the first copies of tables
	minimums := map[string]int{
		"max_logical_replication_workers": workers, "max_worker_processes": workers + 12,
		"max_replication_slots": workers + members + 3, "max_wal_senders": workers + members + 3,
	}
	if s.target >= 18 {
		minimums["max_active_replication_origins"] = workers + 6
	}
	for name, minimum := range minimums {
		copied, _ := strconv.Atoi(parameters[name]) // 0 if it was not copied
		parameters[name] = strconv.Itoa(max(copied, minimum))
	}
	s.workers, _ = strconv.Atoi(parameters["max_logical_replication_workers"])
	parameters["wal_level"] = "logical"
	return section{s.requiredPackages(libraries), parameters, s.hbaRejects(), s.Tablespaces, s.importedRoles(), databases}
}

// isVendorTablespace recognizes those that RDS and Azure have for temporary files, unless a database is in one.
func (s *Source) isVendorTablespace(t tablespace) bool {
	isAzures := t.Name == "temptblspace" && slices.Contains(s.vendorRoles, "azure_pg_admin")
	return (isAzures || importer.IsVendorExtension(t.Name)) &&
		!slices.ContainsFunc(s.Databases, func(d database) bool { return d.Tablespace == t.Name })
}

func isUnknownLibrary(name string) bool {
	return pgextension.PackageOf(name) == "" && !slices.Contains(strings.Fields(contrib), name)
}

// adaptSettings drops the libraries that the new hosts cannot load, such as a vendor's, with their settings. It infers
// those that the role may not read.
func (s *Source) adaptSettings() {
	if !slices.ContainsFunc(s.Settings, func(one setting) bool { return one.Name == preloads }) {
		needed := slices.DeleteFunc(strings.Fields("pg_cron pgaudit pglogical pg_squeeze"), func(name string) bool {
			return !slices.Contains(s.extensions, name)
		})
		s.Settings = append(s.Settings, setting{Name: preloads, Value: strings.Join(needed, ",")})
		s.addWarning([]string{s.address.login.User}, "%s is not a member of pg_monitor, so some settings are hidden: "+
			"check "+preloads+" in postgres.parameters")
	}
	if s.cronDatabase != "" {
		s.Settings = append(s.Settings, setting{Name: "cron.database_name", Value: s.cronDatabase, Set: true})
	}
	for i, one := range s.Settings {
		prefix, _, isCustom := strings.Cut(one.Name, ".")
		s.Settings[i].isForeign = unimported.MatchString(one.Name) || importer.IsVendorExtension(prefix) ||
			importer.IsVendorRole(prefix+"_") || s.target >= 19 && goneIn19.MatchString(one.Name) ||
			isCustom && one.Type != "" && isUnknownLibrary(prefix) && isUnknownLibrary("pg_"+prefix)
		if strings.HasSuffix(one.Name, "_preload_libraries") {
			s.Settings[i].Value = strings.Join(slices.DeleteFunc(librariesOf(one.Value), isUnknownLibrary), ",")
			s.addWarning(slices.DeleteFunc(librariesOf(one.Value), func(name string) bool { return !isUnknownLibrary(name) }),
				"the source loads %s, for which pgrun knows no package. Add those that are not a vendor's to "+
					"postgres.packages and postgres.parameters")
		}
	}
}

// admitSource adds the source to cluster.networks, for reverse replication.
func (s *Source) admitSource(text string) string {
	var more strings.Builder
	for _, address := range slices.DeleteFunc(slices.Clone(s.addresses), netip.Addr.IsLoopback) {
		more.WriteString(", " + netip.PrefixFrom(address, address.BitLen()).String())
	}
	return networksKey.ReplaceAllString(text, "${0}"+more.String())
}

// SavePassword writes the password with which init has logged in, if an import needs it. An existing file stays.
func (s *Source) SavePassword(dir string) error {
	if !s.isImport() || s.password == "" || s.importRole() != s.address.login.User {
		return nil
	}
	path := filepath.Join(dir, passwordFile(s.importRole()))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.WriteFile(path, []byte(s.password+"\n"), 0o600)
}

package adopt

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules/quote"
)

const importSteps = `
%[1]s will be imported into PostgreSQL %[2]d, by logical replication. It cannot be adopted, since
%[3]s.

1. Let the new database hosts connect to the source.
   %[4]s.
   No application may use that role. It needs the rights that docs/import.md#prepare-the-source-of-an-import lists.
   %[7]s
2. pgrun site.yml -i %[5]s
3. pgrun import.yml -i %[5]s %[6]s -e rehearse=true
   It tries the import on a scratch server, names what is in the way, and changes neither side.
   Then run it without -e rehearse=true.
4. Give the clients both servers: first those of pgrun connect -i %[5]s, then the source.
5. pgrun import-switchover.yml -i %[5]s
`

func (s *Source) tellImport(out io.Writer, path string) {
	login := "The import logs in as " + joinNames([]string{s.importRole()})
	if !s.hasImportRole() {
		login += ": create it there, with the password in secrets/" + newImportRole
	}
	restart := "The source needs no restart."
	if settings := s.listRestartSettings(); len(settings) > 0 {
		restart = "Set these on the source, for the copy and for a rollback, and restart it once:\n     " +
			strings.Join(settings, "\n     ")
	}
	variables := "-e " + quote.ShellIfNeeded("from="+s.address.formatImportURI(s.importRole())) +
		formatVariable("exclude_schemas", s.listExcludedSchemas()) +
		formatVariable("exclude_extensions", s.excludedExtensions)
	fmt.Fprintf(out, importSteps, s.address.source, s.target, s.whyImport, login, path, variables, restart)
	s.addWarning(append(s.listExcludedSchemas(), s.excludedExtensions...), "step 3 leaves out these schemas and "+
		"extensions of the service, WITH THEIR DATA: %s. Export what you need of them (docs/import.md#services)")
	s.warnOfImportRole()
	s.addWarning(strings.Fields(s.newNames[superuser]), "the source's postgres is no superuser, so the new cluster "+
		"calls it %s. Clients that log in as postgres need that name there")
	var missing []string
	for _, r := range s.importedRoles() {
		if r.Password == nil {
			continue
		}
		if _, err := os.Lstat(filepath.Join(filepath.Dir(path), r.Password.Value)); err != nil {
			missing = append(missing, r.Password.Value)
		}
	}
	s.addWarning(missing, "BEFORE site.yml, WRITE EACH ROLE'S EXISTING PASSWORD into its file, with mode 0600: %s. "+
		"pgrun cannot copy them from the source, and new ones would lock the applications out")
}

func formatVariable(name string, values []string) string {
	if len(values) == 0 {
		return ""
	}
	return " -e " + quote.ShellIfNeeded(name+"="+strings.Join(values, ","))
}

func (s *Source) warnOfImportRole() {
	const recipe = "docs/import.md#an-owner-that-cannot-be-granted"
	var owned, withIAM []string
	for _, d := range s.Databases {
		if d.Owner == s.importRole() {
			owned = append(owned, d.Name)
		}
	}
	s.addWarning(owned, "the role of the import owns %s. If applications log in as that role, the switchover cannot "+
		"block them: create another one, and run init again as that role ("+recipe+")")
	for _, r := range s.loginRoles() {
		if slices.Contains(r.Groups, "rds_iam") {
			withIAM = append(withIAM, r.Name)
		}
	}
	s.addWarning(withIAM, "these roles log in by IAM, and need a password in the new cluster: %s. The role of the "+
		"import must not be a member of them, since RDS would then reject its password ("+recipe+")")
}

// listRestartSettings returns what the source lacks to publish all databases, and to subscribe to them for a rollback.
func (s *Source) listRestartSettings() (lines []string) {
	databases := len(slices.DeleteFunc(slices.Clone(s.Databases), func(d database) bool {
		return d.Name == "postgres" && !d.hasTables && s.cronDatabase != d.Name
	}))
	streams := min(s.workers, databases*(1+s.findNumber("max_sync_workers_per_subscription")))
	subscriptions := databases + len(s.Subscriptions)
	needed := map[string]int{
		"max_replication_slots": max(s.UsedSlots+streams, subscriptions), "max_wal_senders": s.UsedSenders + streams,
		"max_logical_replication_workers": subscriptions, "max_active_replication_origins": subscriptions,
		"max_worker_processes":      subscriptions + 2,
		"max_locks_per_transaction": 1 + s.maxTables/max(s.findNumber("max_connections"), 1), // pg_dump locks them all
	}
	for _, one := range s.Settings {
		if one.Name == "wal_level" && one.Running != "logical" {
			lines = append(lines, "wal_level = logical (services have their own switch: docs/import.md#services)")
		} else if minimum, has := needed[one.Name]; has && s.findNumber(one.Name) < minimum {
			lines = append(lines, fmt.Sprintf("%s = %d", one.Name, minimum))
		}
	}
	return lines
}

// findNumber returns the running value of an integer setting, or 0.
func (s *Source) findNumber(name string) (value int) {
	if i := slices.IndexFunc(s.Settings, func(one setting) bool { return one.Name == name }); i >= 0 {
		value, _ = strconv.Atoi(s.Settings[i].Running)
	}
	return value
}

// schemaOwner says that a role owns tables in a schema, other than those of extensions.
type schemaOwner struct{ Schema, Owner string }

// isServiceOwned reports whether the tables are a service's own, which no customer can publish.
func (s *Source) isServiceOwned(o schemaOwner) bool {
	return slices.Contains(s.vendorRoles, o.Owner) && !importer.IsVendorAdminGroup(o.Owner) &&
		o.Owner != importer.SupabaseAuthOwner
}

// listExcludedSchemas returns the schemas that have only a service's tables, in all databases.
func (s *Source) listExcludedSchemas() (names []string) {
	isKept := map[string]bool{"public": true}
	for _, o := range s.schemaOwners {
		isKept[o.Schema] = isKept[o.Schema] || !s.isServiceOwned(o)
		names = append(names, o.Schema)
	}
	return slices.DeleteFunc(sortedUnique(names), func(name string) bool { return isKept[name] })
}

// excludeExtensions sets aside those that Supabase installs. They are no vendor's alone, and some hold data, so the
// user has to name them.
func (s *Source) excludeExtensions() {
	if !slices.Contains(s.vendorRoles, "supabase_admin") {
		return
	}
	for _, name := range strings.Fields("pg_graphql pg_net pgjwt pgsodium supabase_vault") {
		if slices.Contains(s.extensions, name) {
			s.excludedExtensions = append(s.excludedExtensions, name)
			s.extensions = slices.DeleteFunc(s.extensions, func(other string) bool { return other == name })
		}
	}
}

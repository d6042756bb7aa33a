// Package importer moves databases between two servers by logical replication. It is the helper command behind
// import.yml, and runs as postgres on the new cluster's leader. See docs/import.md.
//
// Most of it works on a link, which is one database in one direction. So a rollback is a switchover with the sides
// exchanged. Every operation can be repeated after an interruption.
package importer

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const (
	// Forward names the publication on the source, and the subscription in the new cluster. It is also the name of
	// pgrun's schema in each database, of its sessions, and of the role as which the source logs in.
	Forward = "pgrun_import"
	// Reverse names the publication in the new cluster, and the subscription on the source.
	Reverse = "pgrun_import_back"
	// BlockMark is the application_name that ALTER DATABASE gives a blocked database, so that a shared catalog shows the
	// block. Only a superuser could store a custom setting.
	BlockMark = "barred by pgrun import"
	// SupabaseAuthOwner owns the tables with an application's users, which its own tables refer to.
	SupabaseAuthOwner = "supabase_auth_admin"
)

var notInSlotName = regexp.MustCompile(`[^a-z0-9_]`)

// SlotName returns the slot of a database, in the direction Forward or Reverse.
func SlotName(direction, database string) string {
	plain := notInSlotName.ReplaceAllString(database, "_")
	if plain == database && len(plain) <= 40 {
		return direction + "_" + plain
	}
	return fmt.Sprintf("%s_%.32s_%08x", direction, plain, crc32.ChecksumIEEE([]byte(database)))
}

var (
	vendorRole = regexp.MustCompile(`^(rds_.*|rds(admin|repladmin|topmgr|proxyadmin|writeforwarduser)|cloudsql.*|` +
		`alloydb.*|azure_(pg_admin|superuser)|azuresu|_aiven.*|_do(db|admin).*|neon_(superuser|service)|cloud_admin|` +
		`supabase_admin)$`)
	// supabaseRole lacks anon, authenticated and service_role. Applications act as those, so they keep their attributes.
	supabaseRole = regexp.MustCompile(`^(supabase_.*|authenticator|dashboard_user|cli_login_.*|pgsodium_key.*)$`)
	vendorAdmin  = regexp.MustCompile(`^((rds|cloudsql|alloydb|cloud_|supabase_)admin|azure(su|_superuser)|` +
		`_aiven.*|_do(db|admin).*)$`)
	vendorAdminGroup = regexp.MustCompile(`^((rds_|cloudsql|alloydb|neon_)superuser|azure_pg_admin)$`)
	vendorExtension  = regexp.MustCompile(`^(aws_.*|rds_.*|apg_.*|aurora_.*|pg_transport|log_fdw|google_.*|alloydb_.*|` +
		`azure|azure_.*|pgaadauth|aiven_extras|neon|neon_.*)$`)
)

// IsVendorRole reports whether a name is one that a managed service gives its roles.
func IsVendorRole(name string) bool { return vendorRole.MatchString(name) }

// ListVendorRoles returns a managed service's roles, given all roles of a server. On a server without a service's
// administrator, such a name means nothing.
func ListVendorRoles(all []string) []string {
	if !slices.ContainsFunc(all, vendorAdmin.MatchString) && !slices.ContainsFunc(all, IsVendorAdminGroup) {
		return nil
	}
	isAzure, isSupabase := slices.Contains(all, "azure_pg_admin"), slices.Contains(all, "supabase_admin")
	return filter(all, func(name string) bool {
		return IsVendorRole(name) || isAzure && name == "replication" || isSupabase && supabaseRole.MatchString(name)
	})
}

// IsVendorAdminGroup reports whether a role is the one that a service gives its customers in place of a superuser.
// What it owns is the customer's.
func IsVendorAdminGroup(name string) bool { return vendorAdminGroup.MatchString(name) }

// MapRoleNames returns the new names of those of a source's roles that an import renames.
func MapRoleNames(all, superusers []string) map[string]string {
	var roles []role
	for _, name := range all {
		roles = append(roles, role{Name: name, IsSuperuser: slices.Contains(superusers, name)})
	}
	return (&task{}).mapRoles(roles)
}

// IsVendorExtension reports whether an extension exists only at a managed service.
func IsVendorExtension(name string) bool { return vendorExtension.MatchString(name) }

// IsVendorDatabase reports whether a database belongs to a managed service.
func IsVendorDatabase(name string) bool {
	return slices.Contains([]string{"rdsadmin", "cloudsqladmin", "alloydbadmin", "alloydbmetadata", "azure_maintenance",
		"azure_sys", "_aiven", "_dodb", "_supabase"}, name)
}

// IsOwnRole reports whether the new cluster has a role for itself, so that the source must not change it.
func IsOwnRole(name string) bool {
	return strings.HasPrefix(name, "pgrun_") ||
		slices.Contains([]string{"postgres", "replicator", "rewind_user", "pgbouncer"}, name)
}

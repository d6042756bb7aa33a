package imports

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const stateAbsent = "absent"

// describeInventory returns the rights that site.yml applies, so that an import keeps them or names the conflict.
func describeInventory(v *runner.View) importer.Inventory {
	section := runner.Section[*postgres.Role](v)
	described := importer.Inventory{IsHardened: cluster.IsHardened(v.Host), TablespaceOwners: map[string]string{}}
	claimed, _ := objects.Claimed(v)
	for _, role := range claimed {
		described.ServiceRoles = append(described.ServiceRoles, role.Name)
	}
	for _, role := range section.Roles {
		described.Roles = append(described.Roles, describeRole(role))
	}
	for _, database := range section.Databases {
		described.Databases = append(described.Databases, describeDatabase(database))
	}
	for _, tablespace := range section.Tablespaces {
		described.TablespaceOwners[tablespace.Name] = cmp.Or(tablespace.Owner, pgusers.Superuser)
	}
	return described
}

func describeRole(role postgres.DatabaseRole) importer.InventoryRole {
	described := importer.InventoryRole{
		Name: role.Name, IsAbsent: role.State == stateAbsent, ConnectionLimit: role.ConnectionLimit,
		ValidUntil: role.ValidUntil, MemberOf: role.MemberOf, IsMemberOfExact: role.MemberOfExact,
		Settings: map[string]importer.InventorySettings{},
	}
	for attribute, has := range map[string]bool{"LOGIN": !role.NoLogin, "SUPERUSER": role.Superuser,
		"CREATEDB": role.CreateDB, "CREATEROLE": role.CreateRole, "REPLICATION": role.Replication,
		"BYPASSRLS": role.BypassRLS} {
		if has {
			described.Attributes = append(described.Attributes, attribute)
		}
	}
	slices.Sort(described.Attributes)
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if end, err := time.Parse(layout, role.ValidUntil); err == nil {
			described.ValidUntil = end.UTC().Format(time.DateTime) + "+00"
		}
	}
	if role.Settings != nil {
		described.Settings[""] = describeSettings(role.Settings)
	}
	for database, settings := range role.SettingsIn {
		described.Settings[database] = describeSettings(settings)
	}
	return described
}

func describeDatabase(database postgres.Database) importer.InventoryDatabase {
	described := importer.InventoryDatabase{Name: database.Name, Owner: database.Owner}
	if database.Settings != nil {
		described.Settings = describeSettings(database.Settings)
	}
	for _, grant := range database.Grants {
		if grant.To == "public" {
			grant.To = ""
		}
		for _, privilege := range grant.Database {
			described.Grants = append(described.Grants, importer.InventoryGrant{Role: grant.To,
				Privilege: strings.ToUpper(privilege), IsAbsent: grant.State == stateAbsent})
		}
	}
	return described
}

// describeSettings formats the values of YAML. They are only compared, and never set.
func describeSettings(settings map[string]any) importer.InventorySettings {
	described := importer.InventorySettings{}
	for name, value := range settings {
		switch value := value.(type) {
		case bool:
			described[name] = map[bool]string{true: "on", false: "off"}[value]
		case []any:
			described[name] = lists.Join(value, ",", func(element any) string { return fmt.Sprint(element) })
		default:
			described[name] = fmt.Sprint(value)
		}
	}
	return described
}

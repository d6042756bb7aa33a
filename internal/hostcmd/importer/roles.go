package importer

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// clusterSuperuser is the role as which Patroni and pgrun work.
const clusterSuperuser = "postgres"

// role is a role that is not predefined.
type role struct {
	Name        string
	IsSuperuser bool
}

func (s *session) listRoles(ctx context.Context) ([]role, error) {
	return queryRows[role](ctx, s, `SELECT rolname AS name, rolsuper AS isSuperuser FROM pg_catalog.pg_roles
WHERE rolname OPERATOR(pg_catalog.!~) '^pg_' ORDER BY 1`)
}

func listRoleNames(roles []role) []string {
	return lists.Map(roles, func(r role) string { return r.Name })
}

// isReserved reports whether a role of the new cluster belongs to Patroni, to pgrun or to one of its services.
func (t *task) isReserved(name string) bool {
	return IsOwnRole(name) || slices.Contains(t.Inventory.ServiceRoles, name)
}

// listVendorRoles chooses among the source's roles. One with a password in the inventory only resembles a vendor's.
func (t *task) listVendorRoles(all []string) []string {
	return subtract(ListVendorRoles(all), t.HasPassword)
}

// roleMap has the source's roles that have another name in the new cluster. No name is quoted.
type roleMap map[string]string

func (m roleMap) apply(name string) string { return cmp.Or(m[name], name) }

// invert returns the map for a rollback, which can give nothing to a vendor's superuser.
func (m roleMap) invert() roleMap {
	inverse := roleMap{}
	for there, here := range m {
		if here != clusterSuperuser {
			inverse[here] = there
		}
	}
	return inverse
}

// readRoleMap returns the same map in both directions.
func (t *task) readRoleMap(ctx context.Context) (roleMap, error) {
	source := t.describeSource("")
	defer source.close(ctx)
	roles, err := source.listRoles(ctx)
	return t.mapRoles(roles), err
}

// mapRoles gives a vendor's superuser the name of the cluster's own. A role that has a reserved name gets another one,
// unless it has the same job on both sides. Otherwise it would share its objects and members with a service.
func (t *task) mapRoles(roles []role) roleMap {
	names, taken := roleMap{}, listRoleNames(roles)
	vendors, isPgrun := t.listVendorRoles(taken), slices.Contains(taken, "pgrun_probe")
	for _, r := range roles {
		hasSameJob := isPgrun || r.Name == Forward
		if r.Name == clusterSuperuser {
			hasSameJob = r.IsSuperuser
		}
		if r.IsSuperuser && slices.Contains(vendors, r.Name) {
			names[r.Name] = clusterSuperuser
		} else if t.isReserved(r.Name) && !hasSameJob {
			free := "source_" + r.Name
			for slices.Contains(taken, free) {
				free += "_"
			}
			names[r.Name], taken = free, append(taken, free)
		}
	}
	return names
}

// copyRoles copies the rights that belong to no database, and creates the role as which the source logs in.
func (t *task) copyRoles(ctx context.Context) error {
	if err := t.copyRights(ctx, nil); err != nil {
		return err
	}
	if t.IsReverse {
		return nil
	}
	local := t.describeLocal("postgres")
	defer local.close(ctx)
	return local.exec(ctx,
		"DO "+quote.Literal("BEGIN CREATE ROLE "+Forward+"; EXCEPTION WHEN duplicate_object THEN NULL; END"),
		"GRANT pg_read_all_data TO "+Forward, "ALTER ROLE "+Forward+" SET default_transaction_read_only TO off",
		"ALTER ROLE "+Forward+" LOGIN REPLICATION BYPASSRLS PASSWORD "+quote.Literal(t.MembersPassword))
}

// quoteGrantee always quotes, since the two versions have different keywords. The empty name is PUBLIC.
func quoteGrantee(name string) string {
	if name == "" {
		return "PUBLIC"
	}
	return quote.Identifier(name)
}

// parseGrantee reads a name as quoteGrantee or a server has written it.
func parseGrantee(text string) string {
	if text == "PUBLIC" {
		return ""
	}
	return stripQuotes(text, `"`)
}

func stripQuotes(text, mark string) string {
	if inner, isQuoted := strings.CutPrefix(text, mark); isQuoted {
		return strings.ReplaceAll(strings.TrimSuffix(inner, mark), mark+mark, mark)
	}
	return text
}

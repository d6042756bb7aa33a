package postgres

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// Admission reports whether a cluster may get its first roles and databases for applications.
type Admission func(context.Context, *runner.Target) bool

// opens reports whether the section has something for applications, and the cluster has nothing yet.
func (r *Role) opens(live *liveCluster) bool {
	roles := present(r.Roles)
	databases := slices.DeleteFunc(r.DatabaseNames(), func(name string) bool { return name == "postgres" || name == "template1" })
	return len(roles)+len(databases) > 0 && live.More == 0 &&
		!slices.ContainsFunc(roles, func(role DatabaseRole) bool { return live.Roles[role.Name] != nil }) &&
		!slices.ContainsFunc(databases, func(name string) bool { return live.Databases[name] != nil })
}

package objects

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
)

// describeOwnerChanges returns a warning for each database that is about to get another owner, while its objects keep
// the former one. ALTER DATABASE does not move them, but takes the schema public away.
func (w *Wanted) describeOwnerChanges(
	ctx context.Context, r modules.Reader, s Server, live *liveCluster,
) (warnings []string, err error) {
	for _, db := range withoutAbsent(w.Databases) {
		there := live.Databases[db.Name]
		if there == nil || db.Owner == "" || db.Owner == there.Owner {
			continue
		}
		var held []roleDependency
		values := map[string]string{"roles": inJSON([]string{there.Owner}), "databases": "[]"}
		if err := s.Query(ctx, r, "postgres", readDependencies, values, &held); err != nil {
			return nil, err
		}
		if warning := db.describeObjectsLeft(there.Owner, held); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings, nil
}

// describeObjectsLeft returns the warning for one database, given what its former owner has, or "".
func (d Database) describeObjectsLeft(former string, held []roleDependency) string {
	countOwned := func(database string) int {
		owned, _ := lists.Find(held, func(h roleDependency) bool { return h.Kind == owns && h.Database == database })
		return owned.Count
	}
	if countOwned(d.Name) == 0 {
		return ""
	}
	fromTo := quote.ShownIdentifier(former) + " TO " + quote.ShownIdentifier(d.Owner)
	former = journald.Clean(former)
	text := fmt.Sprintf("the database %s goes to %s, but its former owner %s keeps %d objects in it: %[2]s may not use "+
		"them, and %[3]s may no longer create any in the schema public. To move them, run `REASSIGN OWNED BY %[5]s` "+
		"in %[1]s", d.Name, d.Owner, former, countOwned(d.Name), fromTo)
	if others := countOwned("") - 1; others > 0 {
		text += fmt.Sprintf("; that also moves the %d other databases or tablespaces of %s", others, former)
	}
	return text
}

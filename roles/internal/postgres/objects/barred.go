package objects

import (
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// skipBarred returns w without the databases that an import has barred. A grant or a setting could lift the bar, and
// any other change would make the two sides differ.
func (w *Wanted) skipBarred(ctx context.Context, t *runner.Target, barred []string) *Wanted {
	for _, name := range barred {
		t.Skip(ctx, "database "+name, "an import has blocked connections to it, so the inventory does not apply to it")
	}
	rest := *w
	rest.Databases = slices.DeleteFunc(slices.Clone(w.Databases), func(d Database) bool {
		return slices.Contains(barred, d.Name)
	})
	rest.Roles = slices.Clone(w.Roles)
	for i, role := range w.Roles {
		rest.Roles[i].SettingsIn = maps.Clone(role.SettingsIn)
		for _, name := range barred {
			delete(rest.Roles[i].SettingsIn, name)
		}
	}
	return &rest
}

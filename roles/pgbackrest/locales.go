package pgbackrest

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

type act = func(context.Context, *runner.Target) error

func isBackupHost(v *runner.View) bool { return v.Host.In(group) }

// withLocales first gives a backup host the cluster's locales: its trials and copies open every database.
func withLocales(do act) act {
	return func(ctx context.Context, t *runner.Target) error {
		members := t.Group("postgres")
		if !isBackupHost(t.View) || len(members) == 0 || t.Given["end"] != "" {
			return do(ctx, t)
		}
		var wanted locales.Wanted
		for _, p := range members {
			told, _ := rest.PublishedBy(p)
			wanted.Named = append(wanted.Named, strings.Fields(told.Locales)...)
		}
		wanted.Used, _ = rest.UsedLocales(ctx, t, members)
		if err := wanted.Ensure(ctx, t); err != nil {
			t.Warn("a trial or copy of a backup may fail here, since a locale was not generated: %v", err)
		}
		return do(ctx, t)
	}
}

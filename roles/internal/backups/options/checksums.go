package options

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// AllowDamage returns the options with which pgBackRest restores these backups, or deletes those before them. From
// 2.60 on, it refuses both after page checksum errors. Earlier versions reject the option.
func AllowDamage(ctx context.Context, r modules.Reader, backups ...repo.Backup) ([]string, error) {
	if !slices.ContainsFunc(backups, func(b repo.Backup) bool { return b.Error }) {
		return nil, nil
	}
	version, err := apt.InstalledVersion(ctx, r, "pgbackrest")
	if err != nil {
		return nil, err
	}
	if versions.Older(version, "2.60") {
		return nil, nil
	}
	return []string{"--no-checksum-page-error"}, nil
}

package pgbackrest

import (
	"context"
	"errors"
	"io/fs"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/options"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/runner"
)

// keepRetention returns the section to apply. On a host that configures itself, nobody can be asked before backups are
// deleted, so it has the host's retention if that is longer. Otherwise it is r.
func (r *Role) keepRetention(ctx context.Context, o *runner.Observer) (*Role, error) {
	if !o.Local && !o.Unattended || o.Given[runner.Consent().Name] != "" {
		return r, nil
	}
	present, err := o.ReadFile(ctx, layoutOf(o.View).Config(), modules.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	former, isLonger := retention.FindLongerRetention(string(present), r.renderConfig(o.View, sizing{}))
	if !isLonger {
		return r, nil
	}
	kept := *r
	kept.KeepDays, kept.KeepFull, kept.Options = former.Days, former.Full, r.Options.withKeepDiff(former.Diff)
	return &kept, nil
}

// describeExpiry returns what pgbackrest.options says about the expiry after a backup.
func (r *Role) describeExpiry() backup.Expiry {
	return backup.Expiry{
		IsOff:       r.Options.sections().Find("backup", "expire-auto") == "n",
		KeepDiff:    r.Options.sections().Find("backup", options.KeepDiff),
		KeepHistory: r.Options.sections().Find("backup", "repo-retention-history"),
	}
}

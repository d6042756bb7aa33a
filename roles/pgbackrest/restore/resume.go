package restore

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// resume goes on with the backup that an earlier run has copied, though there may be a newer one: another copy
// can take hours. The data is copied again if that backup has expired, if WAL is missing since then, or if the cluster
// leads again.
func (j *job) resume(ctx context.Context) error {
	if j.plan == nil { // the marks are of a restore that is over
		return nil
	}
	if restored, err := modules.Lookup(ctx, j, j.restored()); err != nil || restored == nil { // it may be in its place
		return err
	}
	label, err := j.ReadFile(ctx, j.mark("copied"), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	newest := j.from
	if i := slices.IndexFunc(j.has.Backups, func(b repo.Backup) bool { return b.Label == string(label) }); i >= 0 {
		j.from = j.has.Backups[i]
		if good, err := j.continues(ctx); err != nil || good {
			return err
		}
	} else if j.outlivesRepository(ctx) {
		return nil
	}
	j.from = newest
	return j.Ensure(ctx, modules.File{Path: j.mark("copied"), Absent: true})
}

// continues reports whether the WAL since the copied backup leads on from that data.
func (j *job) continues(ctx context.Context) (bool, error) {
	promoted, err := modules.Lookup(ctx, j, j.mark("promoted"))
	if err != nil || promoted != nil && Leader(ctx, j, j.View) != "" { // somebody started the members, and theirs may be the same new timeline
		return false, err
	}
	err = j.refuseGap(ctx)
	if runner.IsRefused(err) {
		return false, nil
	}
	return err == nil, err
}

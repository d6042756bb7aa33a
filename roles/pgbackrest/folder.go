package pgbackrest

import (
	"context"
	"path"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// archiveFolder returns the folder in which a repository keeps WAL.
func (r *Role) archiveFolder() string { return r.Folder + "/archive" }

// ensureFolder gives the folder of the repository to pgBackRest, unless it holds what is
// somebody else's.
func (r *Role) ensureFolder(ctx context.Context, t *runner.Target) error {
	l := layoutOf(t.View)
	if err := r.refuseToTake(ctx, t); err != nil {
		return err
	}
	forBackups, err := r.firstFolders(ctx, t)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, folder := range append([]string{r.Folder, r.archiveFolder()}, forBackups...) {
		steps = append(steps, modules.Directory{Path: folder, Attributes: l.owned()})
	}
	return t.Ensure(ctx, steps...)
}

// refuseToTake refuses a folder that holds what is somebody else's.
func (r *Role) refuseToTake(ctx context.Context, t *runner.Target) error {
	l := layoutOf(t.View)
	owner, err := modules.SomebodyElses(ctx, t, r.Folder, l.User())
	if err != nil {
		return err
	}
	if owner != "" {
		return runner.Refuse("pgbackrest: %s on %s belongs to %s and is not empty, "+
			"so it is not given to pgBackRest: "+
			"write another folder, or, if a repository of pgBackRest is in it, run `chown -R %[4]s:%[4]s %[1]s`",
			r.Folder, t.Host.Name, owner, l.User())
	}
	return nil
}

// refuseOpenParents refuses a guest's repository that the user of another cluster could move away.
func (r *Role) refuseOpenParents(ctx context.Context, t *runner.Target) error {
	for folder := path.Dir(r.Folder); t.Host.Guest() && folder != "/"; folder = path.Dir(folder) {
		there, err := modules.Lookup(ctx, t, folder)
		if err != nil {
			return err
		}
		if there != nil && there.Target != "" {
			return runner.Refuse("pgbackrest: %s is a link to %s, which another cluster may be able to replace: write the real path in pgbackrest.folder", folder, there.Target)
		}
		if there != nil && (there.Owner != "root" || there.Mode&0o022 != 0) {
			return runner.Refuse("pgbackrest: users other than root can write to %[1]s, and could replace the repository %[2]s: choose another pgbackrest.folder, or, if no other repository is there, run `chown root %[1]s && chmod go-w %[1]s`", folder, r.Folder)
		}
	}
	return nil
}

// firstFolders returns the folders that a new repository needs for the cluster's backups. Database hosts
// take the cluster's empty folder as proof that it has no backups. So firstFolders refuses if this host
// had the repository and it is gone.
func (r *Role) firstFolders(ctx context.Context, t *runner.Target) ([]string, error) {
	var missing []string
	for _, folder := range []string{r.Folder + "/backup", r.Folder + "/backup/" + t.Cluster} {
		there, err := modules.Lookup(ctx, t, folder)
		if err != nil {
			return nil, err
		}
		if there == nil {
			missing = append(missing, folder)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return missing, r.filled(t.View)[0].refuseGone(ctx, t, r.Folder, t.Host.Name)
}

// refuseUnmounted refuses a repository whose disk is in fstab and is not mounted: it would seem to have no backups.
func (r *Role) refuseUnmounted(ctx context.Context, t *runner.Target) error {
	folder := r.SharedFolder
	if t.Host.In(group) {
		folder = r.Folder
	}
	if folder == "" {
		return nil
	}
	why, err := modules.UnmountedInFstab(ctx, t, folder)
	if err == nil && why == "" {
		why, err = modules.Unmounted(ctx, t, folder)
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refuse("the repository cannot be used: %s", why)
}

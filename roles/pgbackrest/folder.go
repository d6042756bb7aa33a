package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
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
		return runner.Refusing("pgbackrest: %s on %s belongs to %s and is not empty, so it is not given to pgBackRest",
			r.Folder, t.Host.Name, owner).
			Next("write another folder").
			Next("or, if a repository of pgBackRest is in it, run `chown -R %s:%[1]s %s`", l.User(), r.Folder)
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
			return runner.Refusing("pgbackrest: %s is a link to %s, which another cluster may be able to replace",
				folder, there.Target).Next("write the real path in pgbackrest.folder")
		}
		if there != nil && (there.Owner != "root" || there.Mode&0o022 != 0) {
			return runner.Refusing("pgbackrest: users other than root can write to %s, and could replace the repository %s",
				folder, r.Folder).
				Next("choose another pgbackrest.folder").
				Next("or, if no other repository is there, run `chown root %s && chmod go-w %[1]s`", folder)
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
	return missing, r.refuseGone(ctx, t, r.filled(t.View)[0], t.Host.Name)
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

// place says where a repository is.
func (r *Role) place(p repository) string {
	switch {
	case p.host.Name != "":
		return r.Folder
	case p.s3:
		return r.S3.String()
	}
	return r.SharedFolder
}

// markPath is outside the repository: it is there when the repository's disk is not.
func (p repository) markPath() string { return p.dir + "/repository-" + p.name() }

// mark notes that the repository has been made.
func (p repository) mark(place string) modules.Module {
	return modules.File{Path: p.markPath(), Content: place + "\n", Attributes: modules.Root(0o644)}
}

// made reports whether the repository has been made in this place.
func (p repository) made(ctx context.Context, r modules.Reader, place string) (bool, error) {
	marked, err := r.ReadFile(ctx, p.markPath(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return string(marked) == place+"\n", err
}

// refuseGone refuses to make a repository anew where there has been one. Its disk may not be
// mounted: then all backups would seem lost, and new ones would fill the wrong disk.
func (r *Role) refuseGone(ctx context.Context, reader modules.Reader, p repository, host string) error {
	if made, err := p.made(ctx, reader, r.place(p)); err != nil || !made {
		return err
	}
	return runner.Refusing("%s has been made before, and now there is nothing in %s", p, r.place(p)).
		Next("see whether its disk is mounted").
		Next("or, if the backups are gone for good, remove %s on %s, and run again", p.markPath(), host)
}

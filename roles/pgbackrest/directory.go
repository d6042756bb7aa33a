package pgbackrest

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) archiveDir() string { return r.Folder + "/archive" }

// ensureRepoDir creates the repository's directory, owned by pgBackRest's user. It refuses a directory that holds
// another user's files.
func (r *Role) ensureRepoDir(ctx context.Context, t *runner.Target) error {
	l := layoutOf(t.View)
	if err := r.refuseForeignDir(ctx, t); err != nil {
		return err
	}
	forBackups, err := r.missingBackupDirs(ctx, t)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, dir := range append([]string{r.Folder, r.archiveDir()}, forBackups...) {
		steps = append(steps, modules.Directory{Path: dir, Attributes: l.dirAttributes()})
	}
	return t.Ensure(ctx, steps...)
}

// refuseForeignDir refuses a non-empty directory that belongs to another user.
func (r *Role) refuseForeignDir(ctx context.Context, t *runner.Target) error {
	l := layoutOf(t.View)
	owner, err := datadir.SomebodyElses(ctx, t, r.Folder, l.User())
	if err != nil {
		return err
	}
	if owner != "" {
		return runner.Refusing("%s on %s belongs to %s and is not empty", r.Folder, t.Host.Name, owner).
			Because("pgrun does not change the owner of another user's files").
			Next("choose another directory in pgbackrest.folder").
			Next("or, if it holds a pgBackRest repository, run `chown -R %s:%[1]s %s` on %s", l.User(), r.Folder, t.Host.Name)
	}
	return nil
}

// refuseWritableParents refuses a repository path on a shared backup host if the other cluster's OS user could move the
// repository away.
func (r *Role) refuseWritableParents(ctx context.Context, t *runner.Target) error {
	for dir := path.Dir(r.Folder); t.Host.Guest() && dir != "/"; dir = path.Dir(dir) {
		there, err := modules.Lookup(ctx, t, dir)
		if err != nil {
			return err
		}
		if there != nil && there.Target != "" {
			return runner.Refusing("%s is a link to %s", dir, there.Target).
				Because("another cluster may be able to replace the link, and with it the repository").
				Next("set pgbackrest.folder to the real path")
		}
		if there != nil && (there.Owner != "root" || there.Mode&0o022 != 0) {
			return runner.Refusing("users other than root can write to %s", dir).
				Because("they could replace the repository %s", r.Folder).
				Next("choose another pgbackrest.folder").
				Next("or, if no other repository is there, run `chown root %s && chmod go-w %[1]s` on %s", dir, t.Host.Name)
		}
	}
	return nil
}

// missingBackupDirs returns the backup directories to create in a new repository. It refuses to recreate a repository
// that has disappeared.
func (r *Role) missingBackupDirs(ctx context.Context, t *runner.Target) ([]string, error) {
	var missing []string
	for _, dir := range []string{r.Folder + "/backup", r.Folder + "/backup/" + t.Cluster} {
		there, err := modules.Lookup(ctx, t, dir)
		if err != nil {
			return nil, err
		}
		if there == nil {
			missing = append(missing, dir)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	// Database hosts would take a recreated, empty directory as proof that there are no backups.
	return missing, r.refuseVanished(ctx, t, t.View, r.backupTargets(t.View)[0])
}

// refuseUnmounted refuses a repository whose disk is in fstab but not mounted, since it would appear to have no
// backups.
func (r *Role) refuseUnmounted(ctx context.Context, t *runner.Target) error {
	dir := r.SharedFolder
	if t.Host.In(group) {
		dir = r.Folder
	}
	if dir == "" {
		return nil
	}
	why, err := datadir.UnmountedInFstab(ctx, t, dir)
	if err == nil && why == "" {
		why, err = datadir.Unmounted(ctx, t, dir)
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refusing("the repository cannot be used").Because("%s", why)
}

// repoLocation returns the repository's directory or S3 URL.
func (r *Role) repoLocation(p repository) string {
	switch {
	case p.host.Name != "":
		return r.Folder
	case p.s3:
		return r.S3.String()
	}
	return r.SharedFolder
}

// markerPath returns the file that marks the repository as initialized. The file is outside the repository, so it is
// visible even when the repository's disk is not mounted.
func (p repository) markerPath() string { return p.dir + "/repository-" + p.stableName() }

// markerFile records that the repository has been initialized.
func (p repository) markerFile(place string) modules.Module {
	return modules.File{Path: p.markerPath(), IsMarker: true, Content: place + "\n", Attributes: modules.Root(0o644)}
}

// isInitialized reports whether the repository was initialized at this location.
func (p repository) isInitialized(ctx context.Context, r modules.Reader, place string) (bool, error) {
	marked, err := modules.ReadText(ctx, r, p.markerPath())
	return marked == place+"\n", err
}

// refuseVanished refuses to recreate a repository that existed earlier. Its disk may just be unmounted: all backups
// would then seem lost, and new ones would fill the wrong disk.
func (r *Role) refuseVanished(ctx context.Context, reader modules.Reader, v *runner.View, p repository) error {
	place := r.repoLocation(p)
	if created, err := p.isInitialized(ctx, reader, place); err != nil || !created {
		return err
	}
	const startOver = "the backups are gone for good, run `sudo rm %s` on %s; then run `pgrun site.yml`"
	config, _ := reader.ReadFile(ctx, layoutOf(v).Config(), modules.MaxFile)
	owner, others := stanzaOf(string(config)), listOtherClusters(ctx, reader, v, place)
	switch {
	// The marker does not name its cluster. Removing it would only hide a wrong name.
	case owner != "" && owner != v.Cluster && (p.s3 || slices.Contains(others, owner)):
		return runner.Refusing("%s has backups of the cluster %s, and none of %s", p, owner, v.Cluster).
			Because("with several inventories, the cluster.name of the last inventory counts").
			Next("set cluster.name to %s for that cluster's hosts", owner).
			Next("or, if %s is a new cluster, give it a repository of its own", v.Cluster)
	case len(others) > 0:
		return runner.Refusing("%s has backups of the cluster %s, and none of %s", p, strings.Join(others, " and of "),
			v.Cluster).
			Next("check cluster.name, and that the right disk is mounted at %s", place).
			Next("if both are right, and "+startOver, p.markerPath(), v.Host.Name)
	}
	return runner.Refusing("%s was initialized earlier, but %s is empty", p, place).
		Next("check that its disk is mounted").
		Next("if the disk is mounted, and "+startOver, p.markerPath(), v.Host.Name)
}

// listOtherClusters returns the other clusters that have backups in a repository's directory.
func listOtherClusters(ctx context.Context, reader modules.Reader, v *runner.View, dir string) []string {
	if !path.IsAbs(dir) { // S3
		return nil
	}
	names, _ := reader.ReadDir(ctx, dir+"/backup")
	return slices.DeleteFunc(names, func(name string) bool {
		files, _ := reader.ReadDir(ctx, dir+"/backup/"+name)
		return name == v.Cluster || !slices.ContainsFunc(files, repo.IsLabel)
	})
}

package restore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
)

var restoreSuffixes = regexp.MustCompile(`\.(restored|before-\d{8}-\d{6})$`)

// livePath returns the path of a directory while the cluster uses it, without a restore suffix.
func livePath(dir string) string { return restoreSuffixes.ReplaceAllString(dir, "") }

// externalLinks returns the tablespace and WAL links in a data directory. It ignores a WAL link whose target is not in
// the inventory, because the restored data does not use that directory.
func (j *job) externalLinks(ctx context.Context, r modules.Reader, data string) ([]storage.Link, error) {
	links, err := storage.TablespaceLinks(ctx, r, data)
	if err != nil || j.wal == "" {
		return links, err
	}
	stat, err := modules.Lookup(ctx, r, data+"/pg_wal")
	if stat != nil && livePath(path.Clean(stat.Target)) == j.wal {
		links = append(links, storage.Link{Path: data + "/pg_wal", Target: path.Clean(stat.Target)})
	}
	return links, err
}

// walDirOf returns the WAL directory of a data directory. It trusts the pg_wal link only if the link's target matches
// the inventory: the postgres user can change the link, and the caller runs as root.
func (j *job) walDirOf(ctx context.Context, r modules.Reader, data string) string {
	if j.wal != "" {
		if stat, err := r.Lstat(ctx, data+"/pg_wal"); err == nil && livePath(path.Clean(stat.Target)) == j.wal {
			return path.Clean(stat.Target)
		}
	}
	return data + "/pg_wal" // any error recurs when the path is used
}

// externalDirs returns the WAL and tablespace directories that the inventory names or the given data directories link
// to.
func (j *job) externalDirs(ctx context.Context, r modules.Reader, data ...string) ([]string, error) {
	dirs := slices.Clone(j.locations)
	if j.wal != "" {
		dirs = append(dirs, j.wal)
	}
	for _, dir := range data {
		links, err := j.externalLinks(ctx, r, dir)
		if err != nil {
			return nil, err
		}
		for _, link := range links {
			dirs = append(dirs, livePath(link.Target))
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs), nil
}

// hasEntries reports whether a directory exists and is not empty.
func hasEntries(ctx context.Context, r modules.Reader, dir string) (bool, error) {
	names, err := r.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return len(names) > 0, err
}

// removeAll needs root at the end: the parent of a tablespace's directory may belong to root.
func removeAll(ctx context.Context, h modules.Host, dirs ...string) error {
	activity := pggauge.Activity{What: "deletion of " + strings.Join(dirs, ", ")}
	return deletion.Job{User: pgusers.Superuser, RootFinishes: true, Exec: activity.Exec}.Delete(ctx, h, dirs...)
}

// retargetLink points a link to a new target. pgBackRest and pg_rewind require postgres to own the link.
func retargetLink(ctx context.Context, h modules.Host, link storage.Link, to string) error {
	if link.Target == to {
		return nil
	}
	argv := []string{"ln", "--symbolic", "--force", "--no-target-directory", to, link.Path}
	_, err := h.Exec(ctx, modules.Command{Argv: argv, User: pgusers.Superuser})
	return err
}

// makeMissing creates the directories that do not exist, in order.
func makeMissing(ctx context.Context, h modules.Host, directories ...string) error {
	for _, directory := range directories {
		there, err := modules.Lookup(ctx, h, directory)
		if err != nil {
			return err
		}
		if there != nil {
			continue
		}
		if err := h.MakeDir(ctx, directory, dataDirAttributes()); err != nil {
			return err
		}
	}
	return nil
}

// moveExternalAside moves the old WAL and tablespace directories aside and updates the links to them. The old data
// directory must have been moved already.
func (j *job) moveExternalAside(ctx context.Context, h modules.Host) error {
	// If the data directory exists, the external directories already hold the new data.
	if present, err := modules.Lookup(ctx, h, j.server.Data); err != nil || present != nil {
		return err
	}
	links, err := j.externalLinks(ctx, h, j.plan.Former(j.server.Data))
	if err != nil {
		return err
	}
	for _, link := range links {
		if err := j.preserveDir(ctx, h, livePath(link.Target)); err != nil {
			return err
		}
		if err := retargetLink(ctx, h, link, j.plan.Former(livePath(link.Target))); err != nil {
			return err
		}
	}
	return nil
}

// preserveDir renames an old WAL or tablespace directory DIR to DIR.before-TIME and creates an empty DIR. It skips the
// rename if DIR.before-TIME exists.
func (j *job) preserveDir(ctx context.Context, h modules.Host, dir string) error {
	// The empty directory is created here because the postgres user may lack the permission to create it.
	kept, err := modules.Lookup(ctx, h, j.plan.Former(dir))
	if err != nil {
		return err
	}
	if kept == nil {
		if err := j.vacateDir(ctx, h, dir); err != nil {
			return err
		}
	}
	return makeMissing(ctx, h, j.plan.Former(dir), dir)
}

// vacateDir moves a non-empty directory aside. It fails if the destination exists.
func (j *job) vacateDir(ctx context.Context, h modules.Host, dir string) error {
	if has, err := hasEntries(ctx, h, dir); err != nil || !has {
		return err
	}
	return moveDir(ctx, h, dir, j.plan.Former(dir))
}

// clearExternalDirs empties a member's WAL and tablespace directories so that the member can copy the restored data.
// They may still have files after an interrupted move, or after the loss of the data directory.
func (j *job) clearExternalDirs() modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := modules.Lookup(ctx, r, j.server.Data)
		if err != nil {
			return nil, err
		}
		if present != nil {
			return nil, nil
		}
		dirs, err := j.externalDirs(ctx, r, j.plan.Former(j.server.Data))
		if err != nil {
			return nil, err
		}
		if len(dirs) == 0 {
			return nil, nil
		}
		apply := func(ctx context.Context, h modules.Host) error {
			if err := j.moveExternalAside(ctx, h); err != nil {
				return err
			}
			for _, dir := range dirs {
				if err := j.vacateDir(ctx, h, dir); err != nil {
					return err
				}
				if err := makeMissing(ctx, h, dir); err != nil {
					return err
				}
			}
			return nil
		}
		label := modules.Verb("move").Of("the old WAL and tablespace directories aside")
		return &modules.Change{Label: label, Summary: "moved aside", Apply: apply}, nil
	}
	return modules.Func{Name: "old WAL and tablespaces", Find: find}
}

// deleteOldData deletes the old data, including its WAL and tablespace directories. The data directory is deleted last,
// because its links are needed to find the others.
func (j *job) deleteOldData(ctx context.Context, h modules.Host) error {
	former := j.plan.Former(j.server.Data)
	if err := j.moveExternalAside(ctx, h); err != nil {
		return err
	}
	return j.removeWithExternal(ctx, h, former, j.plan.Former, former)
}

// removeWithExternal deletes a data directory after deleting its WAL and tablespace directories. It finds those in the
// inventory and through the links in the data directories given last. The function "named" maps each directory found to
// the path to delete.
func (j *job) removeWithExternal(ctx context.Context, h modules.Host, data string, named func(string) string,
	of ...string,
) error {
	dirs, err := j.externalDirs(ctx, h, of...)
	if err != nil {
		return err
	}
	for i, dir := range dirs {
		dirs[i] = named(dir)
	}
	return removeAll(ctx, h, append(dirs, data)...)
}

// activateExternalDirs moves the restored WAL and tablespace directories into place. The old ones must have been moved
// aside.
func (j *job) activateExternalDirs(ctx context.Context, h modules.Host) error {
	dirs, err := j.externalDirs(ctx, h, j.restoredDir(), j.plan.Former(j.server.Data))
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := j.activateDir(ctx, h, dir); err != nil {
			return err
		}
	}
	links, err := j.externalLinks(ctx, h, j.restoredDir())
	if err != nil {
		return err
	}
	for _, link := range links {
		dir := livePath(link.Target)
		if has, err := hasEntries(ctx, h, dir); err != nil || !has {
			return cmp.Or(err, refuseLostCopy(dir+restorekit.RestoredSuffix))
		}
		if err := retargetLink(ctx, h, link, dir); err != nil {
			return err
		}
	}
	return nil
}

// activateDir renames DIR.restored to DIR. If DIR.restored is empty, the restored data does not have that tablespace,
// and the empty directory is just removed.
func (j *job) activateDir(ctx context.Context, h modules.Host, dir string) error {
	has, err := hasEntries(ctx, h, dir+restorekit.RestoredSuffix)
	if err != nil {
		return err
	}
	if !has {
		return h.Remove(ctx, dir+restorekit.RestoredSuffix)
	}
	if err := j.vacateDir(ctx, h, dir); err != nil {
		return err
	}
	if err := h.Remove(ctx, dir); err != nil {
		return err
	}
	return moveDir(ctx, h, dir+restorekit.RestoredSuffix, dir)
}

// rollBackExternalDirs moves the old WAL and tablespace directories back into place. It runs before the data directory
// is moved back.
func (j *job) rollBackExternalDirs(ctx context.Context, h modules.Host) error {
	former := j.plan.Former(j.server.Data)
	dirs, err := j.externalDirs(ctx, h, former, j.restoredDir())
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := j.rollBackDir(ctx, h, dir); err != nil {
			return err
		}
	}
	links, err := j.externalLinks(ctx, h, former)
	if err != nil {
		return err
	}
	for _, link := range links {
		if err := retargetLink(ctx, h, link, livePath(link.Target)); err != nil {
			return err
		}
	}
	return nil
}

// rollBackDir renames DIR.before-TIME to DIR. Replacing DIR is safe, because the old data is in DIR.before-TIME as long
// as that directory exists.
func (j *job) rollBackDir(ctx context.Context, h modules.Host, dir string) error {
	kept, err := modules.Lookup(ctx, h, j.plan.Former(dir))
	if err != nil {
		return err
	}
	if kept == nil {
		return j.clearNewTablespace(ctx, h, dir)
	}
	if err := deactivateDir(ctx, h, dir); err != nil {
		return err
	}
	return moveDir(ctx, h, j.plan.Former(dir), dir)
}

// clearNewTablespace empties the directory of a tablespace that only the restored data has.
func (j *job) clearNewTablespace(ctx context.Context, h modules.Host, dir string) error {
	uses := func(data string) (bool, error) {
		links, err := j.externalLinks(ctx, h, data)
		return slices.ContainsFunc(links, func(l storage.Link) bool { return livePath(l.Target) == dir }), err
	}
	former, err := uses(j.plan.Former(j.server.Data))
	if err != nil {
		return err
	}
	restored, err := uses(j.restoredDir())
	if err != nil {
		return err
	}
	if former || !restored {
		return nil
	}
	placed, err := holdsRestoredTablespace(ctx, h, dir)
	if err != nil {
		return err
	}
	if placed {
		if err := deactivateDir(ctx, h, dir); err != nil {
			return err
		}
	}
	return makeMissing(ctx, h, dir)
}

// holdsRestoredTablespace reports whether a directory holds a restored tablespace and nothing else.
func holdsRestoredTablespace(ctx context.Context, r modules.Reader, dir string) (bool, error) {
	if has, err := hasEntries(ctx, r, dir+restorekit.RestoredSuffix); err != nil || has {
		return false, err
	}
	names, err := r.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return len(names) == 1 && strings.HasPrefix(names[0], "PG_"), err
}

// deactivateDir renames a restored DIR back to DIR.restored.
func deactivateDir(ctx context.Context, h modules.Host, dir string) error {
	has, err := hasEntries(ctx, h, dir)
	if err != nil {
		return err
	}
	if !has {
		return h.Remove(ctx, dir)
	}
	if err := removeAll(ctx, h, dir+restorekit.RestoredSuffix); err != nil {
		return err
	}
	return moveDir(ctx, h, dir, dir+restorekit.RestoredSuffix)
}

// oldExternalDirList lists the old WAL and tablespace directories for a message.
func (j *job) oldExternalDirList(ctx context.Context) string {
	links, _ := j.externalLinks(ctx, j, j.plan.Former(j.server.Data)) // on error, the message just omits them
	var text strings.Builder
	for _, link := range links {
		text.WriteString(", " + link.Target)
	}
	return text.String()
}

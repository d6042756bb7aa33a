package postgres

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// walPlace is where the WAL of the data in a folder lies or will lie.
func (r *Role) walPlace(data string) string {
	if r.WALDir == "" {
		return data + "/pg_wal"
	}
	return r.walFolder(path.Base(path.Dir(data)), path.Base(data))
}

func (r *Role) walFolder(version, name string) string {
	if r.WALDir == "" {
		return ""
	}
	return path.Join(r.WALDir, version, name)
}

// Locations returns the folders of the section's tablespaces.
func (r *Role) Locations() []string {
	var list []string
	for _, s := range r.Tablespaces {
		list = append(list, s.Location)
	}
	return list
}

// TablespacesOf returns the folders of the tablespaces that the data in a folder has.
func TablespacesOf(ctx context.Context, r modules.Reader, data string) ([]string, error) {
	links, err := TablespaceLinks(ctx, r, data)
	var list []string
	for _, link := range links {
		list = append(list, link.Target)
	}
	return list, err
}

// Link is a symbolic link from the data to a folder outside it.
type Link struct{ Path, Target string }

// TablespaceLinks returns the links in pg_tblspc of the data in a folder.
func TablespaceLinks(ctx context.Context, r modules.Reader, data string) ([]Link, error) {
	names, err := entries(ctx, r, data+"/pg_tblspc")
	if err != nil {
		return nil, err
	}
	var links []Link
	for _, name := range names {
		link := path.Join(data, "pg_tblspc", name)
		stat, err := modules.Lookup(ctx, r, link)
		if err != nil {
			return nil, err
		}
		if stat != nil && stat.Target != "" {
			links = append(links, Link{Path: link, Target: targetOf(link, stat)})
		}
	}
	return links, nil
}

func targetOf(link string, stat *modules.Stat) string {
	if path.IsAbs(stat.Target) {
		return path.Clean(stat.Target)
	}
	return path.Join(path.Dir(link), stat.Target)
}

// entries returns the names in a folder; a missing one has none.
func entries(ctx context.Context, r modules.Reader, folder string) ([]string, error) {
	names, err := r.ReadDir(ctx, folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

func within(folder, above string) bool { return strings.HasPrefix(folder+"/", above+"/") }

func overlap(a, b string) bool { return within(a, b) || within(b, a) }

// unfit says why a folder cannot be named for data; "" means that it can.
func unfit(folder string) string {
	if !folderName.MatchString(folder) || path.Clean(folder) != folder {
		return strconv.Quote(folder) + " must be an absolute folder of letters, digits, . _ and -, without . or .. in it"
	}
	return modules.SystemFolder(folder)
}

func (r *Role) validateStorage(v *runner.View) {
	paths := r.wanted(v).Paths
	switch {
	case r.WALDir == "":
	case unfit(r.WALDir) != "":
		v.Problem("wal_dir", "%s", unfit(r.WALDir))
	case overlap(path.Dir(paths.WAL), path.Dir(paths.Data)):
		v.Problem("wal_dir", "the WAL would be in %s and the data in %s: name a folder on the WAL's own disk, "+
			"or leave wal_dir out to keep the WAL with the data", paths.WAL, paths.Data)
	}
	r.validateTablespaces(v, paths)
}

// checkStorage refuses a host on which the WAL or a tablespace cannot be where the section says.
func (r *Role) checkStorage(ctx context.Context, o *runner.Observer) error {
	paths := r.wanted(o.View).Paths
	var wal error
	if paths.WAL != "" {
		wal = r.checkWAL(ctx, o, paths)
	}
	if err := errors.Join(wal, RefuseLocations(ctx, o, paths.Data, r.Locations())); err != nil {
		return err
	}
	return r.refuseUnprepared(ctx, o, paths.Data)
}

func (r *Role) checkWAL(ctx context.Context, o *runner.Observer, paths Paths) error {
	if err := refuseUnusable(ctx, o, "the WAL (postgres.wal_dir)", paths.WAL); err != nil {
		return err
	}
	if _, err := r.walFolders(ctx, o, paths); err != nil {
		return err
	}
	there, err := HoldsData(ctx, o, paths.Data)
	if err != nil {
		return err
	}
	if !there {
		return refuseOccupied(ctx, o, paths.Data, paths.WAL)
	}
	is := paths.Data + "/pg_wal"
	stat, err := modules.Lookup(ctx, o, is)
	if err != nil || stat == nil {
		return err
	}
	if stat.Target != "" {
		is = targetOf(is, stat)
	}
	if is == paths.WAL {
		return nil
	}
	return runner.Refuse("postgres.wal_dir puts the WAL in %[1]s, and %[2]s has it in %[3]s: pgrun moves no WAL. "+
		"Take the change back, or move it on one host at a time, on the leader after switchover.yml: "+
		"`systemctl stop patroni && install -d -o postgres -g postgres %[4]s && mv -T %[3]s %[1]s && "+
		"ln -sfnT %[1]s %[5]s/pg_wal && chown -h postgres: %[5]s/pg_wal && systemctl start patroni`. Then run this again",
		paths.WAL, o.Host.Name, is, path.Dir(paths.WAL), paths.Data)
}

// walFolders returns the folders above the WAL. Patroni deletes the WAL's own folder for a new
// copy, and whatever brings the data makes it again, as postgres.
func (r *Role) walFolders(ctx context.Context, o *runner.Observer, paths Paths) ([]modules.Module, error) {
	if paths.WAL == "" {
		return nil, nil
	}
	version := path.Dir(paths.WAL)
	owner, err := modules.SomebodyElses(ctx, o, version, Superuser, path.Base(paths.WAL))
	if err != nil {
		return nil, err
	}
	if owner != "" {
		return nil, runner.Refuse("postgres: %s on %s belongs to %s and is not empty, so it is not given to postgres: "+
			"set postgres.wal_dir to a folder for the WAL alone", version, o.Host.Name, owner)
	}
	above := modules.Attributes{Owner: Superuser, Group: Superuser, Mode: 0o755}
	steps := []modules.Module{modules.Directory{Path: version, Attributes: above}}
	if there, err := modules.Lookup(ctx, o, paths.WAL); err != nil || there == nil {
		return steps, err
	}
	own, err := privateFolder(ctx, o, paths.WAL)
	return append(steps, own), err
}

// RefuseLocations refuses folders that cannot hold tablespaces of the data in a folder. Those that
// hold one already pass if their disk is mounted.
func RefuseLocations(ctx context.Context, o *runner.Observer, data string, locations []string) error {
	if len(locations) == 0 {
		return nil
	}
	used, err := TablespacesOf(ctx, o, data)
	if err != nil {
		return err
	}
	var refusals []error
	for _, folder := range locations {
		if slices.Contains(used, folder) {
			err = refuseUnmounted(ctx, o, folder)
		} else if err = refuseUnusable(ctx, o, "a tablespace", folder); err == nil {
			err = refuseOccupied(ctx, o, data, folder)
		}
		refusals = append(refusals, err)
	}
	return errors.Join(refusals...)
}

func refuseUnmounted(ctx context.Context, o *runner.Observer, folder string) error {
	why, err := modules.Unmounted(ctx, o, folder)
	if err == nil && why == "" {
		why, err = modules.UnmountedInFstab(ctx, o, folder)
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refuse("%s", why)
}

// refuseUnusable refuses a folder that postgres could not reach, or that could not be moved aside
// and made anew, as a restore and a new copy do.
func refuseUnusable(ctx context.Context, o *runner.Observer, what, folder string) error {
	if err := refuseUnmounted(ctx, o, folder); err != nil {
		return err
	}
	why, err := Immovable(ctx, o, folder)
	if err == nil && why == "" {
		why, err = unreachable(ctx, o, folder)
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refuse("%s on %s cannot hold %s: %s", folder, o.Host.Name, what, why)
}

// Immovable says why a folder with data cannot be renamed on its disk; "" means that it can.
func Immovable(ctx context.Context, r modules.Reader, folder string) (string, error) {
	if above, err := blocked(ctx, r, folder); err != nil || above != "" {
		return above + " is not a folder: move it away", err
	}
	stat, err := modules.Lookup(ctx, r, folder)
	if err != nil || stat == nil {
		return "", err
	}
	if stat.Target != "" {
		return "it is a link to " + stat.Target + ": name that folder", nil
	}
	if !stat.Mode.IsDir() {
		return "it is not a folder: move it away", nil
	}
	if disk, err := MountedAt(ctx, r, folder); err != nil || disk == "" {
		return "", err
	}
	return "a disk is mounted at that very folder, so that a restore could not move it aside: use a folder below", nil
}

// ancestors returns the folders above one, from the top, without the root.
func ancestors(folder string) []string {
	var list []string
	for above := path.Dir(folder); above != "/"; above = path.Dir(above) {
		list = append(list, above)
	}
	slices.Reverse(list)
	return list
}

// blocked returns a file that is where a folder above this one would have to be.
func blocked(ctx context.Context, r modules.Reader, folder string) (string, error) {
	for _, above := range ancestors(folder) {
		stat, err := modules.Lookup(ctx, r, above)
		if err != nil || stat == nil {
			return "", err
		}
		if stat.Target == "" && !stat.Mode.IsDir() {
			return above, nil
		}
	}
	return "", nil
}

// unreachable names a folder above that only its owner may enter.
func unreachable(ctx context.Context, r modules.Reader, folder string) (string, error) {
	for _, above := range ancestors(folder) {
		stat, err := modules.Lookup(ctx, r, above)
		if err != nil || stat == nil {
			return "", err
		}
		if stat.Mode.IsDir() && stat.Owner != Superuser && stat.Mode&0o011 == 0 {
			return "postgres may not enter " + above + ": run `chmod o+x " + above + "`", nil
		}
	}
	return "", nil
}

// refuseOccupied refuses files in a folder that the data does not use yet: a copy of the leader
// would fail on them, and Patroni would delete them later. A copy that is under way is not refused.
func refuseOccupied(ctx context.Context, o *runner.Observer, data, folder string) error {
	names, err := entries(ctx, o, folder)
	if err != nil || len(names) == 0 {
		return err
	}
	begun, err := entries(ctx, o, data)
	if err != nil {
		return err
	}
	if whole, err := HoldsData(ctx, o, data); err != nil || len(begun) > 0 && !whole {
		return err
	}
	return runner.Refuse("%[1]s on %[2]s is not empty (it has %[3]q), and the data in %[4]s does not use it. "+
		"The folder must be for this cluster alone, since a new copy of a replica deletes all in it: "+
		"name another, or move it away (`mv %[1]s %[1]s.old`), and run again", folder, o.Host.Name, names[0], data)
}

// EnsureLocations makes the folders of tablespaces. [RefuseLocations] comes first.
func EnsureLocations(ctx context.Context, t *runner.Target, locations []string) error {
	for _, folder := range locations {
		step, err := privateFolder(ctx, t, folder)
		if err != nil {
			return err
		}
		if err := t.Ensure(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// privateFolder is a folder of postgres with one of the two modes that PostgreSQL gives it. A link
// is an administrator's choice.
func privateFolder(ctx context.Context, r modules.Reader, folder string) (modules.Module, error) {
	stat, err := modules.Lookup(ctx, r, folder)
	if stat != nil && stat.Target != "" {
		return modules.Symlink{Path: folder, Target: stat.Target}, nil
	}
	own := modules.Attributes{Owner: Superuser, Group: Superuser, Mode: 0o700}
	if stat != nil && stat.Mode.Perm() == 0o750 {
		own.Mode = 0o750
	}
	return modules.Directory{Path: folder, Attributes: own}, err
}

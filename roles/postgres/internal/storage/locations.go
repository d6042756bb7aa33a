package storage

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

// Overlap reports whether one of two folders is the other, or lies in it.
func Overlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

// Unfit says why a folder cannot be named for data; "" means that it can.
func Unfit(folder string) string {
	if !FolderName.MatchString(folder) || path.Clean(folder) != folder {
		return strconv.Quote(folder) + " must be an absolute folder of letters, digits, . _ and -, without . or .. in it"
	}
	return modules.SystemFolder(folder)
}

// Check refuses a host on which the disk, the WAL or a tablespace cannot be where the section says.
func (l Layout) Check(ctx context.Context, o *runner.Observer) error {
	if l.Volume != nil {
		if _, err := l.Volume.find(ctx, o); err != nil {
			return err
		}
	}
	var wal error
	if l.WAL != "" {
		wal = l.checkWAL(ctx, o)
	}
	return errors.Join(wal, RefuseLocations(ctx, o, l.Data, l.Locations))
}

func (l Layout) checkWAL(ctx context.Context, o *runner.Observer) error {
	if err := refuseUnusable(ctx, o, "the WAL (postgres.wal_dir)", l.WAL); err != nil {
		return err
	}
	if _, err := l.walFolders(ctx, o); err != nil {
		return err
	}
	there, err := HoldsData(ctx, o, l.Data)
	if err != nil {
		return err
	}
	if !there {
		return refuseOccupied(ctx, o, l.Data, l.WAL)
	}
	is := l.Data + "/pg_wal"
	stat, err := modules.Lookup(ctx, o, is)
	if err != nil || stat == nil {
		return err
	}
	if stat.Target != "" {
		is = targetOf(is, stat)
	}
	if is == l.WAL {
		return nil
	}
	return runner.Refusing("postgres.wal_dir puts the WAL in %s, and %s has it in %s", l.WAL, o.Host.Name, is).
		Because("pgrun moves no WAL").
		Next("take the change back").
		Next("or move it on one host at a time, on the leader after switchover.yml, and run again: "+
			"`systemctl stop patroni && install -d -o postgres -g postgres %[3]s && mv -T %[2]s %[1]s && "+
			"ln -sfnT %[1]s %[4]s/pg_wal && chown -h postgres: %[4]s/pg_wal && systemctl start patroni`",
			l.WAL, is, path.Dir(l.WAL), l.Data)
}

// walFolders returns the folders above the WAL. Patroni deletes the WAL's own folder for a new
// copy, and whatever brings the data makes it again, as postgres.
func (l Layout) walFolders(ctx context.Context, o *runner.Observer) ([]modules.Module, error) {
	if l.WAL == "" {
		return nil, nil
	}
	version := path.Dir(l.WAL)
	owner, err := modules.SomebodyElses(ctx, o, version, Account, path.Base(l.WAL))
	if err != nil {
		return nil, err
	}
	if owner != "" {
		return nil, notOurs(o, version, owner).Next("set postgres.wal_dir to a folder for the WAL alone")
	}
	above := modules.Attributes{Owner: Account, Group: Account, Mode: 0o755}
	steps := []modules.Module{modules.Directory{Path: version, Attributes: above}}
	if there, err := modules.Lookup(ctx, o, l.WAL); err != nil || there == nil {
		return steps, err
	}
	own, err := privateFolder(ctx, o, l.WAL)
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
		closed := func(s *modules.Stat) bool { return s.Mode.IsDir() && s.Owner != Account && s.Mode&0o011 == 0 }
		if why, err = firstAbove(ctx, o, folder, closed); why != "" {
			why = "postgres may not enter " + why + ": run `chmod o+x " + why + "`"
		}
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refusing("%s on %s cannot hold %s", folder, o.Host.Name, what).Because("%s", why)
}

// Immovable says why a folder with data cannot be renamed on its disk; "" means that it can.
func Immovable(ctx context.Context, r modules.Reader, folder string) (string, error) {
	isFile := func(s *modules.Stat) bool { return s.Target == "" && !s.Mode.IsDir() }
	if above, err := firstAbove(ctx, r, folder, isFile); err != nil || above != "" {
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

// firstAbove returns the topmost folder above one, without the root, that matches; "" is none.
func firstAbove(ctx context.Context, r modules.Reader, folder string, match func(*modules.Stat) bool) (string, error) {
	above := ""
	for name := range strings.FieldsFuncSeq(path.Dir(folder), func(c rune) bool { return c == '/' }) {
		above += "/" + name
		stat, err := modules.Lookup(ctx, r, above)
		if stat == nil {
			return "", err
		}
		if match(stat) {
			return above, nil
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
	return runner.Refusing("%s on %s is not empty (it has %q), and the data in %s does not use it",
		folder, o.Host.Name, names[0], data).
		Because("the folder must be for this cluster alone, since a new copy of a replica deletes all in it").
		Next("name another").Next("or move it away (`mv %[1]s %[1]s.old`), and run again", folder)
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
	own := modules.Attributes{Owner: Account, Group: Account, Mode: 0o700}
	if stat != nil && stat.Mode.Perm() == 0o750 {
		own.Mode = 0o750
	}
	return modules.Directory{Path: folder, Attributes: own}, err
}

package storage

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// TablespacesOf returns the tablespace directories of a data directory.
func TablespacesOf(ctx context.Context, r modules.Reader, data string) ([]string, error) {
	links, err := TablespaceLinks(ctx, r, data)
	list := lists.Map(links, func(link Link) string { return link.Target })
	return list, err
}

// Link is a symbolic link from the data directory to a directory outside it.
type Link struct{ Path, Target string }

// TablespaceLinks returns the links in a data directory's pg_tblspc.
func TablespaceLinks(ctx context.Context, r modules.Reader, data string) ([]Link, error) {
	names, err := listDir(ctx, r, data+"/pg_tblspc")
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

// listDir returns the names in a directory. A missing directory has none.
func listDir(ctx context.Context, r modules.Reader, dir string) ([]string, error) {
	names, err := r.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// Overlap reports whether two directories are the same, or one is inside the other.
func Overlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

// Unfit returns why a directory cannot be used for data, or "" if it can.
func Unfit(dir string) string {
	if !FolderName.MatchString(dir) || path.Clean(dir) != dir {
		return strconv.Quote(dir) + " must be an absolute path of letters, digits and the characters \"._-\", " +
			"with no \".\" or \"..\" component"
	}
	return datadir.SystemFolder(dir)
}

// Check refuses a host on which the disk, the WAL or a tablespace cannot be placed as configured.
func (l Layout) Check(ctx context.Context, o *runner.Observer) error {
	if l.Volume != nil {
		if _, err := l.Volume.findChange(ctx, o); err != nil {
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
	if _, err := l.walDirSteps(ctx, o); err != nil {
		return err
	}
	there, err := HoldsData(ctx, o, l.Data)
	if err != nil {
		return err
	}
	if !there {
		return refuseOccupied(ctx, o, l.Data, l.WAL)
	}
	actual := l.Data + "/pg_wal"
	stat, err := modules.Lookup(ctx, o, actual)
	if err != nil || stat == nil {
		return err
	}
	if stat.Target != "" {
		actual = targetOf(actual, stat)
	}
	if actual == l.WAL {
		return nil
	}
	return runner.Refusing("postgres.wal_dir puts the WAL in %s, but %s has it in %s", l.WAL, o.Host.Name, actual).
		Because("pgrun does not move WAL").
		Next("set postgres.wal_dir back to its previous value").
		Next("or, to move the WAL on one host at a time (on the leader, after switchover.yml), run "+
			"`systemctl stop patroni && install -d -o postgres -g postgres %[3]s && mv -T %[2]s %[1]s && "+
			"ln -sfnT %[1]s %[4]s/pg_wal && chown -h postgres: %[4]s/pg_wal && systemctl start patroni`",
			l.WAL, actual, path.Dir(l.WAL), l.Data).
		Next("then run pgrun again")
}

// walDirSteps returns the steps that set up the WAL directory's parent, and the WAL directory itself if it exists.
func (l Layout) walDirSteps(ctx context.Context, o *runner.Observer) ([]modules.Module, error) {
	if l.WAL == "" {
		return nil, nil
	}
	version := path.Dir(l.WAL)
	owner, err := datadir.SomebodyElses(ctx, o, version, Account, path.Base(l.WAL))
	if err != nil {
		return nil, err
	}
	if owner != "" {
		return nil, refuseForeignDir(o, version, owner).Next("set postgres.wal_dir to a directory used only for the WAL")
	}
	// postgres must own the parent, because reinitializing a replica deletes and recreates the WAL directory.
	parent := modules.Attributes{Owner: Account, Group: Account, Mode: 0o755}
	steps := []modules.Module{modules.Directory{Path: version, Attributes: parent}}
	if there, err := modules.Lookup(ctx, o, l.WAL); err != nil || there == nil {
		return steps, err
	}
	own, err := privateDirStep(ctx, o, l.WAL)
	return append(steps, own), err
}

// RefuseLocations refuses directories that cannot hold tablespaces for a data directory. If a directory already holds
// one of that data directory's tablespaces, the only check is that the disk is mounted.
func RefuseLocations(ctx context.Context, o *runner.Observer, data string, locations []string) error {
	if len(locations) == 0 {
		return nil
	}
	used, err := TablespacesOf(ctx, o, data)
	if err != nil {
		return err
	}
	var refusals []error
	for _, dir := range locations {
		if slices.Contains(used, dir) {
			err = refuseUnmounted(ctx, o, dir)
		} else if err = refuseUnusable(ctx, o, "a tablespace", dir); err == nil {
			err = refuseOccupied(ctx, o, data, dir)
		}
		refusals = append(refusals, err)
	}
	return errors.Join(refusals...)
}

func refuseUnmounted(ctx context.Context, o *runner.Observer, dir string) error {
	why, err := datadir.Unmounted(ctx, o, dir)
	if err == nil && why == "" {
		why, err = datadir.UnmountedInFstab(ctx, o, dir)
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refusing("%s", why)
}

// refuseUnusable refuses a directory that postgres cannot access. It also refuses one that a restore or a
// reinitialization could not move aside and recreate.
func refuseUnusable(ctx context.Context, o *runner.Observer, what, dir string) error {
	if err := refuseUnmounted(ctx, o, dir); err != nil {
		return err
	}
	why, err := Immovable(ctx, o, dir)
	if err == nil && why == "" {
		closed := func(s *modules.Stat) bool { return s.Mode.IsDir() && s.Owner != Account && s.Mode&0o011 == 0 }
		if why, err = findAncestor(ctx, o, dir, closed); why != "" {
			return runner.Refusing("%s on %s cannot hold %s", dir, o.Host.Name, what).
				Because("postgres may not enter %s", why).Next("run `chmod o+x %s`", quote.ShellIfNeeded(why))
		}
	}
	if err != nil || why == "" {
		return err
	}
	return runner.Refusing("%s on %s cannot hold %s", dir, o.Host.Name, what).Because("%s", why)
}

// Immovable returns why a directory with data cannot be renamed, or "" if it can.
func Immovable(ctx context.Context, r modules.Reader, dir string) (string, error) {
	isFile := func(s *modules.Stat) bool { return s.Target == "" && !s.Mode.IsDir() }
	if parent, err := findAncestor(ctx, r, dir, isFile); err != nil || parent != "" {
		return parent + " is not a directory: move it away", err
	}
	stat, err := modules.Lookup(ctx, r, dir)
	if err != nil || stat == nil {
		return "", err
	}
	if stat.Target != "" {
		return "it is a link to " + stat.Target + ": use that directory instead", nil
	}
	if !stat.Mode.IsDir() {
		return "it is not a directory: move it away", nil
	}
	if disk, err := MountedAt(ctx, r, dir); err != nil || disk == "" {
		return "", err
	}
	return "it is a mount point, so a restore could not move it aside: use a subdirectory", nil
}

// findAncestor returns the topmost matching ancestor of a directory, excluding /, or "" if none matches.
func findAncestor(ctx context.Context, r modules.Reader, dir string, match func(*modules.Stat) bool) (string, error) {
	parent := ""
	for name := range strings.FieldsFuncSeq(path.Dir(dir), func(c rune) bool { return c == '/' }) {
		parent += "/" + name
		stat, err := modules.Lookup(ctx, r, parent)
		if stat == nil {
			return "", err
		}
		if match(stat) {
			return parent, nil
		}
	}
	return "", nil
}

// refuseOccupied refuses a new WAL or tablespace directory that already contains files. Those files would make cloning
// the leader fail, and Patroni would later delete them.
func refuseOccupied(ctx context.Context, o *runner.Observer, data, dir string) error {
	names, err := listDir(ctx, o, dir)
	if err != nil || len(names) == 0 {
		return err
	}
	begun, err := listDir(ctx, o, data)
	if err != nil {
		return err
	}
	// An incomplete data directory means that a clone is in progress, so files in dir are expected.
	if whole, err := HoldsData(ctx, o, data); err != nil || len(begun) > 0 && !whole {
		return err
	}
	return runner.Refusing("%s on %s is not empty (it has %q), and the data in %s does not use it",
		dir, o.Host.Name, names[0], data).
		Because("only this cluster may use the directory, since reinitializing a replica deletes everything in it").
		Next("choose another directory").
		Next("or, to move the directory away, run `mv %[1]s %[1]s.old`", dir).Next("then run again")
}

// EnsureLocations creates the tablespace directories. Call [RefuseLocations] first.
func EnsureLocations(ctx context.Context, t *runner.Target, locations []string) error {
	for _, dir := range locations {
		step, err := privateDirStep(ctx, t, dir)
		if err != nil {
			return err
		}
		if err := t.Ensure(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// privateDirStep sets up a directory owned by postgres, with one of the two modes that PostgreSQL uses. A link is left
// as the administrator set it up.
func privateDirStep(ctx context.Context, r modules.Reader, dir string) (modules.Module, error) {
	stat, err := modules.Lookup(ctx, r, dir)
	if stat != nil && stat.Target != "" {
		return modules.Symlink{Path: dir, Target: stat.Target}, nil
	}
	own := modules.Attributes{Owner: Account, Group: Account, Mode: 0o700}
	if stat != nil && stat.Mode.Perm() == 0o750 {
		own.Mode = 0o750
	}
	return modules.Directory{Path: dir, Attributes: own}, err
}

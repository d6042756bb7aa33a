package aptrepo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// maxEntries limits how many directory entries are checked. A full copy of PGDG has fewer.
const maxEntries = 100_000

// checkDirectory rejects a package directory that apt cannot read, or that users other than root can modify. Root
// installs these packages without checking signatures, so anyone who can modify them could become root.
func (r *Role) checkDirectory(ctx context.Context, t *runner.Target) error {
	w := permissionWalker{reader: t}
	why, err := w.checkParents(ctx, r.Path)
	if err == nil && why == "" {
		why, err = w.checkContents(ctx, r.Path)
	}
	if err != nil {
		return err
	}
	if why != "" {
		return runner.Refusing("the packages in %s on %s must be writable only by root", r.Path, t.Host.Name).
			Because("root installs them, and no signature is checked. However, %s", why)
	}
	for _, index := range []string{"Packages", "Packages.gz", "Packages.xz"} {
		_, err := t.Lstat(ctx, path.Join(r.Path, index))
		if err == nil {
			return nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return runner.Refusing("%s has no index of its packages", r.Path).
		Next("in the package directory, on a machine that has dpkg-dev, run `dpkg-scanpackages . > Packages`").
		Next("copy the Packages file to the host along with the packages")
}

// permissionWalker looks for paths that users other than root could change.
type permissionWalker struct {
	reader  modules.Reader
	entries int
}

// checkParents checks that only root can modify dir and its parents. It ignores directories that do not exist.
func (w *permissionWalker) checkParents(ctx context.Context, dir string) (string, error) {
	place := "/"
	for _, part := range strings.Split(path.Clean(dir), "/") {
		place = path.Join(place, part)
		stat, err := w.reader.Lstat(ctx, place)
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		if why := whyInsecure(place, stat); why != "" {
			return why, nil
		}
	}
	return "", nil
}

// checkContents checks everything in the directory, since apt reads the index and any file that it names.
func (w *permissionWalker) checkContents(ctx context.Context, dir string) (string, error) {
	names, err := w.reader.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if w.entries++; w.entries > maxEntries {
			return fmt.Sprintf("the directory holds more than %d files, too many to check: "+
				"name a directory that holds only the packages",
				maxEntries), nil
		}
		place := path.Join(dir, name)
		stat, err := w.reader.Lstat(ctx, place)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		why := whyInsecure(place, stat)
		if why == "" && stat.Mode.IsDir() {
			why, err = w.checkContents(ctx, place)
		}
		if why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// plainPath matches paths that need no shell quoting.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._+~:=@%-]*$`)

// whyInsecure describes how a user other than root could modify the path, and how to prevent that.
func whyInsecure(place string, stat *modules.Stat) string {
	own, shut := "chown root:root "+place, "chmod go-w "+place
	// Keep unusual file names out of the suggested command: an attacker could have chosen the name, and operators paste
	// the command into a shell.
	if !plainPath.MatchString(place) {
		place, own, shut = fmt.Sprintf("%+q", place), "remove it", "remove it"
	}
	switch {
	case stat.Mode&fs.ModeSymlink != 0:
		return fmt.Sprintf("%s is a symbolic link to %s: use the real path of the package directory, "+
			"and replace any links in it with files",
			place, stat.Target)
	case !stat.Mode.IsDir() && !stat.Mode.IsRegular():
		return fmt.Sprintf("%s is neither a directory nor a file (%s): remove it", place, stat.Mode)
	case stat.UID != 0:
		return fmt.Sprintf("%s belongs to %s: %s", place, stat.Owner, own)
	case stat.Mode.Perm()&0o022 != 0:
		return fmt.Sprintf("users other than root can write to %s (%04o): %s", place, linux.ModeBits(stat.Mode), shut)
	}
	return ""
}

package upgrade

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// pendingControl is the control file's temporary name until all other files are on disk. A data directory that contains
// pg_control is therefore complete.
const pendingControl = control + ".new"

type unbundler struct {
	old, data, wal string
	disks          []string // one directory on each file system that is written to
}

func runUnbundle(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
	u := &unbundler{old: args[0], data: args[1], wal: args[2], disks: []string{args[1]}}
	names, _ := filepath.Glob(args[3] + "/bundle.*") // the pattern is valid
	var all []io.Reader
	for _, name := range names {
		file, err := os.Open(name)
		if err != nil {
			return 1, err
		}
		defer file.Close()
		all = append(all, file)
	}
	if err := u.extractAll(io.MultiReader(all...)); err != nil {
		return 1, err
	}
	// Without it the replica would start as a second primary.
	if err := os.WriteFile(u.data+"/standby.signal", nil, 0o600); err != nil {
		return 1, err
	}
	if err := u.syncDisks(ctx); err != nil {
		return 1, err
	}
	if err := os.Rename(filepath.Join(u.data, pendingControl), filepath.Join(u.data, control)); err != nil {
		return 1, err
	}
	return 0, atomicfile.SyncDir(filepath.Dir(filepath.Join(u.data, control)))
}

func (u *unbundler) syncDisks(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "sync", append([]string{"--file-system"}, u.disks...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("sync: %w: %s", err, out)
	}
	return nil
}

func (u *unbundler) extractAll(bundle io.Reader) error {
	packed, err := zstd.NewReader(bundle)
	if err != nil {
		return err
	}
	defer packed.Close()
	old, err := os.Stat(u.old)
	if err != nil {
		return err
	}
	if err := os.Mkdir(u.data, old.Mode().Perm()); err != nil {
		return err
	}
	for archive := tar.NewReader(packed); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err := io.Copy(io.Discard, packed) // the checksum is at its end
			return err
		}
		if err != nil {
			return err
		}
		if err := u.extractEntry(header, archive); err != nil {
			return err
		}
	}
}

func (u *unbundler) extractEntry(header *tar.Header, content io.Reader) error {
	name, mode := header.Name, fs.FileMode(header.Mode).Perm()
	if !filepath.IsLocal(name) || header.Typeflag == tar.TypeLink && !filepath.IsLocal(header.Linkname) {
		return fmt.Errorf("the bundle entry %q or its link target is outside the data directory", name)
	}
	switch {
	case header.Typeflag == tar.TypeDir:
		return u.makeDir(name, mode)
	case header.Typeflag == tar.TypeLink:
		return u.linkFile(header)
	case name == control:
		name = pendingControl
	}
	file, err := os.OpenFile(filepath.Join(u.data, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

// makeDir creates a directory, or the symlink to this host's WAL directory or to a tablespace.
func (u *unbundler) makeDir(name string, mode fs.FileMode) (err error) {
	path, target := filepath.Join(u.data, name), u.wal
	switch {
	case name == wal && u.wal != "":
		err = os.MkdirAll(target, mode)
	case filepath.Dir(name) == tablespaces:
		target, err = os.Readlink(filepath.Join(u.old, name))
	default:
		return os.Mkdir(path, mode)
	}
	if err != nil {
		return err
	}
	u.disks = append(u.disks, target)
	return os.Symlink(target, path)
}

// linkFile hard-links a file from this member's old data directory into the new one.
func (u *unbundler) linkFile(header *tar.Header) error {
	old, path := filepath.Join(u.old, header.Linkname), filepath.Join(u.data, header.Name)
	minSize, _ := strconv.ParseInt(header.PAXRecords[minSizeKey], 10, 64)
	maxSize, _ := strconv.ParseInt(header.PAXRecords[maxSizeKey], 10, 64)
	found := relationFile.FindStringSubmatch(header.Name)
	isMap := found != nil && found[2] != "" // the server works without a map, and recreates it
	info, err := os.Lstat(old)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && isMap:
		return nil
	case missing && minSize == 0:
		return os.WriteFile(path, nil, fs.FileMode(header.Mode).Perm())
	case err != nil:
		return err
	// Compare sizes only, because hint bits make the contents differ even between healthy members. The real proof of
	// identical data is that this member and the leader have the same shutdown checkpoint.
	case !isMap && (info.Size() < minSize || info.Size() > maxSize):
		return fmt.Errorf("file %s has %d bytes, but %d on the leader", old, info.Size(), maxSize)
	}
	return os.Link(old, path)
}

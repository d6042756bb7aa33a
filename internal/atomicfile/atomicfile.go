// Package atomicfile replaces a local file atomically: after a crash it has either the old or the new content.
package atomicfile

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write replaces the file at path. The new file gets the mode and owner from the argument "like". If that is nil, the
// mode is 0600.
func Write(path string, content []byte, like fs.FileInfo) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".pgrun-new-") // the inventory loader ignores files with this prefix
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(content)
	if like != nil {
		if owner, ok := like.Sys().(*syscall.Stat_t); ok {
			_ = file.Chown(int(owner.Uid), int(owner.Gid)) // only root can change the owner
		}
		err = cmp.Or(err, file.Chmod(like.Mode().Perm()))
	}
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

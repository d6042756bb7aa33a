// Package atomicfile replaces a file of this machine so that a crash leaves the old content or the new.
package atomicfile

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write replaces the file at a path. It gets the mode and the owner of like; with nil it is private.
func Write(path string, content []byte, like fs.FileInfo) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".pgrun-new-") // inventories ignore that name
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(content)
	if like != nil {
		if owner, ok := like.Sys().(*syscall.Stat_t); ok {
			_ = file.Chown(int(owner.Uid), int(owner.Gid)) // only root can give a file away
		}
		err = cmp.Or(err, file.Chmod(like.Mode().Perm()))
	}
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

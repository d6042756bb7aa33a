// Package atomicfile replaces a local file atomically: a reader finds either the old or the new content.
package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write replaces the file at path, so that it survives a power cut. The new file gets the mode and owner from the
// argument "like". If that is nil, the mode is 0600.
func Write(path string, content []byte, like fs.FileInfo) error {
	return WriteWith(path, content, func(file *os.File) error {
		if like != nil {
			if owner, ok := like.Sys().(*syscall.Stat_t); ok {
				_ = file.Chown(int(owner.Uid), int(owner.Gid)) // only root can change the owner
			}
			if err := file.Chmod(like.Mode().Perm()); err != nil {
				return err
			}
		}
		return nil
	})
}

// Publish replaces a file that everybody may read. It does not sync, so the content need not survive a crash.
func Publish(path, text string) error {
	return replace(path, []byte(text), func(file *os.File) error { return file.Chmod(0o644) })
}

// WriteWith is like Write. finish gets the written file, of mode 0600, before it is renamed.
func WriteWith(path string, content []byte, finish func(*os.File) error) error {
	err := replace(path, content, func(file *os.File) error {
		if err := finish(file); err != nil {
			return err
		}
		return file.Sync()
	})
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the names in a directory survive a power cut.
func SyncDir(path string) error {
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	defer directory.Close()
	return directory.Sync()
}

func replace(path string, content []byte, finish func(*os.File) error) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".pgrun-new-") // the inventory loader ignores files with this prefix
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if _, err := file.Write(content); err != nil {
		return err
	}
	if err := finish(file); err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

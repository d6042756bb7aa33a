package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
)

// Name is the file name of the archive in the directory where it is unpacked.
const Name = "inventory.tar.gz"

// nextName is the file name of a newer archive that is not accepted yet. Some of its files may be unpacked.
const nextName = Name + ".next"

// Folder is the directory where an instance keeps its inventory: the archive and the unpacked files.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

// Offer makes "packed" the current archive if it is not older than that, and validate accepts it.
func (f Folder) Offer(packed []byte, validate func(*Archive) error) error {
	// Unpack before validating: the inventory may need files that are already in this directory, such as the EC2 cache or
	// files from the machine image.
	next, err := Read(packed)
	if err != nil {
		return err
	}
	present, err := f.Open()
	if errors.Is(err, fs.ErrNotExist) { // there is no archive yet, because it did not fit into the user data
		return writeFile(f.path(Name), packed)
	}
	if err != nil {
		return err
	}
	if text, _ := os.ReadFile(f.path(Name)); bytes.Equal(text, packed) {
		return nil
	}
	if err := next.refuseIfOlder(present); err != nil {
		return err
	}
	if err := writeFile(f.path(nextName), packed); err != nil {
		return err
	}
	if err := f.replaceFiles(present, next); err != nil {
		return err
	}
	if refusal := validate(next); refusal != nil {
		_, err := f.Open()
		return errors.Join(refusal, err)
	}
	return os.Rename(f.path(nextName), f.path(Name))
}

// Open returns the last archive that Offer accepted. It unpacks the archive again, because a crash or a rejected
// archive may have changed the files.
func (f Folder) Open() (*Archive, error) {
	present, err := f.readArchive(Name)
	if err != nil {
		return nil, err
	}
	next, err := f.readArchive(nextName)
	if errors.Is(err, fs.ErrNotExist) {
		return present, f.unpackFiles(present)
	}
	if err != nil {
		return nil, err
	}
	if err := f.replaceFiles(next, present); err != nil {
		return nil, err
	}
	return present, os.Remove(f.path(nextName))
}

// replaceFiles replaces the files of one archive with those of another. Files that belong to neither archive are kept,
// because they may be secrets from the machine image.
func (f Folder) replaceFiles(from, to *Archive) error {
	for name := range from.Files {
		if _, stays := to.Files[name]; stays {
			continue
		}
		if err := f.removeFile(name); err != nil {
			return err
		}
	}
	return f.unpackFiles(to)
}

func (f Folder) readArchive(name string) (*Archive, error) {
	packed, err := os.ReadFile(f.path(name))
	if err != nil {
		return nil, err
	}
	return Read(packed)
}

// removeFile removes a file and any parent directories that become empty. An empty group_vars/all/ directory would
// otherwise take precedence over a new group_vars/all.yml.
func (f Folder) removeFile(name string) error {
	// After a crash, a parent directory in the path may be a regular file.
	if err := os.RemoveAll(f.path(name)); err != nil && !errors.Is(err, syscall.ENOTDIR) {
		return err
	}
	for name = filepath.Dir(name); name != "."; name = filepath.Dir(name) {
		_ = os.Remove(f.path(name)) // fails unless it is empty
	}
	return nil
}

func (f Folder) unpackFiles(a *Archive) error {
	for name, content := range a.Files {
		if present, _ := os.ReadFile(f.path(name)); present != nil && bytes.Equal(present, content) {
			continue
		}
		if err := writeFile(f.path(name), content); err != nil {
			return err
		}
	}
	return nil
}

// writeFile replaces a file atomically, and creates its directory if needed.
func writeFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, content, nil)
}

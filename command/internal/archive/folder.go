package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Name is that of the archive in the folder into which it is unpacked.
const Name = "inventory.tar.gz"

// nextName is a newer archive that is not wholly unpacked yet.
const nextName = Name + ".next"

// Folder is where an instance keeps its inventory: the archive, and beside it the files.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

// Offer has the next Open put an archive in the place of the present one.
func (f Folder) Offer(packed []byte) error {
	if _, err := Read(packed); err != nil {
		return err
	}
	switch _, err := f.Open(); { // an earlier offer may be half unpacked
	case errors.Is(err, fs.ErrNotExist): // it did not fit into the user data
		return write(f.path(Name), packed)
	case err != nil:
		return err
	}
	if present, _ := os.ReadFile(f.path(Name)); bytes.Equal(present, packed) {
		return nil
	}
	return write(f.path(nextName), packed)
}

// Open makes the files those of the newest archive, from wherever a crash has left them. Files that
// no archive had stay: an image may bring secrets.
func (f Folder) Open() (*Archive, error) {
	present, err := f.read(Name)
	if err != nil {
		return nil, err
	}
	next, err := f.read(nextName)
	if errors.Is(err, fs.ErrNotExist) {
		return present, f.unpack(present)
	}
	if err != nil {
		return nil, err
	}
	for name := range present.Files {
		if _, stays := next.Files[name]; stays {
			continue
		}
		if err := f.remove(name); err != nil {
			return nil, err
		}
	}
	if err := f.unpack(next); err != nil {
		return nil, err
	}
	return next, os.Rename(f.path(nextName), f.path(Name))
}

func (f Folder) read(name string) (*Archive, error) {
	packed, err := os.ReadFile(f.path(name))
	if err != nil {
		return nil, err
	}
	return Read(packed)
}

// remove also removes the folders that become empty: group_vars/all/ would hide a new all.yml.
func (f Folder) remove(name string) error {
	if err := os.RemoveAll(f.path(name)); err != nil {
		return err
	}
	for name = filepath.Dir(name); name != "."; name = filepath.Dir(name) {
		_ = os.Remove(f.path(name)) // fails unless it is empty
	}
	return nil
}

func (f Folder) unpack(a *Archive) error {
	for name, content := range a.Files {
		if present, _ := os.ReadFile(f.path(name)); present != nil && bytes.Equal(present, content) {
			continue
		}
		if err := write(f.path(name), content); err != nil {
			return err
		}
	}
	return nil
}

// write replaces a file at once. The temporary one has a name that inventories ignore.
func write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	name := filepath.Join(filepath.Dir(path), ".pgrun-new")
	file, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(name, path)
}

package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pgrun/pgrun/internal/atomicfile"
)

// Name is that of the archive in the folder into which it is unpacked.
const Name = "inventory.tar.gz"

// nextName is a newer archive that is not accepted yet. Some of its files may be unpacked.
const nextName = Name + ".next"

// Folder is where an instance keeps its inventory: the archive, and beside it the files.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

// Offer puts an archive in the place of the present one, unless judge refuses it. Judge sees it unpacked in the
// folder, since files of the image and the memory of EC2's answers belong to that place.
func (f Folder) Offer(packed []byte, judge func(*Archive) error) error {
	next, err := Read(packed)
	if err != nil {
		return err
	}
	present, err := f.Open()
	if errors.Is(err, fs.ErrNotExist) { // it did not fit into the user data
		return write(f.path(Name), packed)
	}
	if err != nil {
		return err
	}
	if text, _ := os.ReadFile(f.path(Name)); bytes.Equal(text, packed) {
		return nil
	}
	if err := write(f.path(nextName), packed); err != nil {
		return err
	}
	if err := f.exchange(present, next); err != nil {
		return err
	}
	if refusal := judge(next); refusal != nil {
		_, err := f.Open()
		return errors.Join(refusal, err)
	}
	return os.Rename(f.path(nextName), f.path(Name))
}

// Open makes the files those of the accepted archive, from wherever an offer or a crash has left them.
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
	if err := f.exchange(next, present); err != nil {
		return nil, err
	}
	return present, os.Remove(f.path(nextName))
}

// exchange replaces the files of one archive by those of another. Files that neither has stay: an image may bring
// secrets.
func (f Folder) exchange(from, to *Archive) error {
	for name := range from.Files {
		if _, stays := to.Files[name]; stays {
			continue
		}
		if err := f.remove(name); err != nil {
			return err
		}
	}
	return f.unpack(to)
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
	// After a crash, a file may stand where the name has a folder.
	if err := os.RemoveAll(f.path(name)); err != nil && !errors.Is(err, syscall.ENOTDIR) {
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

// write replaces a file at once, and makes its folder.
func write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, content, nil)
}

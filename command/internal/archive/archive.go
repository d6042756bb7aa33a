// Package archive packs the files of an inventory for instances, and unpacks them there.
package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pgrun/pgrun/internal/change/revision"
)

const (
	manifestName = "pgrun-archive.json"
	format       = 1
	maxUnpacked  = 16 << 20
)

// Manifest describes how to load the files. Its paths are relative to the archive's root.
type Manifest struct {
	Format   int      `json:"format"`
	Sources  []string `json:"sources"`            // the values of -i
	Playbook string   `json:"playbook,omitempty"` // the playbook directory, whose group_vars take precedence

	// Ages dates each file, and Changed the last change of any file, or the deletion of one. Before 0.7.0 both are
	// missing.
	Ages    map[string]revision.Age `json:"ages,omitempty"`
	Changed int64                   `json:"changed,omitempty"`
}

// Archive is an inventory with all its files.
type Archive struct {
	Manifest
	Files map[string][]byte // by path

	root string // the directory that Collect has read
}

// Collect reads files into an archive. Its root is the deepest directory that contains all files and sources.
func Collect(sources, files []string, playbook string) (*Archive, error) {
	top, err := commonDir(slices.Concat(sources, files))
	if err != nil {
		return nil, err
	}
	a := &Archive{Manifest: Manifest{Format: format, Playbook: relativePath(top, playbook)}, Files: map[string][]byte{}}
	a.root = top
	for _, source := range sources {
		a.Sources = append(a.Sources, relativePath(top, source))
	}
	for _, file := range files {
		if a.Files[relativePath(top, file)], err = os.ReadFile(filepath.Clean(file)); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func commonDir(paths []string) (string, error) {
	top := ""
	for _, path := range paths {
		full, err := filepath.Abs(path)
		if err != nil {
			return "", err
		}
		top = cmp.Or(top, full)
		for top != filepath.Dir(top) && (top == full || relativePath(top, full) == "") {
			top = filepath.Dir(top)
		}
	}
	return top, nil
}

// relativePath returns path relative to dir, or "" if it is outside dir.
func relativePath(dir, path string) string {
	full, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	relative, err := filepath.Rel(dir, full)
	if err != nil {
		return ""
	}
	if !filepath.IsLocal(relative) {
		return ""
	}
	return relative
}

// Pack returns a .tar.gz. The same files of the same age give the same bytes, so that OpenTofu sees no change.
func (a *Archive) Pack() ([]byte, error) {
	manifest, err := json.Marshal(a.Manifest)
	if err != nil {
		return nil, err
	}
	files := maps.Clone(a.Files)
	files[manifestName] = manifest
	var out bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
	w := tar.NewWriter(zip)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(files[name]))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, err
		}
	}
	err = errors.Join(w.Close(), zip.Close())
	return out.Bytes(), err
}

// Read parses an archive created by Pack.
func Read(packed []byte) (*Archive, error) {
	files, err := readTarGz(packed)
	if err != nil {
		return nil, fmt.Errorf("not an archive created by `pgrun user-data --archive`: %w", err)
	}
	a := &Archive{Files: files}
	if err := json.Unmarshal(files[manifestName], &a.Manifest); err != nil {
		return nil, fmt.Errorf("not an archive created by `pgrun user-data --archive`: it has no valid %s", manifestName)
	}
	if a.Format != format {
		return nil, fmt.Errorf("the archive has format %d, but this pgrun reads format %d: create it with the pgrun "+
			"version that the instances run",
			a.Format, format)
	}
	delete(files, manifestName)
	return a, nil
}

func readTarGz(packed []byte) (map[string][]byte, error) {
	zip, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(zip, maxUnpacked+1)) // read to the end, so that the checksum is verified
	if err != nil {
		return nil, err
	}
	if len(plain) > maxUnpacked {
		return nil, fmt.Errorf("its content is larger than %d MiB", maxUnpacked>>20)
	}
	files, r := map[string][]byte{}, tar.NewReader(bytes.NewReader(plain))
	for {
		header, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return files, nil
		case err != nil:
			return nil, err
		case header.Typeflag != tar.TypeReg || !filepath.IsLocal(header.Name):
			return nil, fmt.Errorf("%q is not a regular file inside the archive", header.Name)
		}
		if files[header.Name], err = io.ReadAll(r); err != nil {
			return nil, err
		}
	}
}

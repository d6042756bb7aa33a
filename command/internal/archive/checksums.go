package archive

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/command/internal/infra"
)

// ChecksumsSuffix is added to an archive's path to name the file with its checksums.
const ChecksumsSuffix = ".json"

// checksums let OpenTofu, which cannot open an archive, compare it with the checkout.
type checksums struct {
	Archive string            `json:"archive"`
	Files   map[string]string `json:"files"`
	// Unpacked names the other files in the inventory's directories. They have no checksum, since one may be a password.
	Unpacked []string `json:"unpacked"`
	// Needs is set for an inventory from EC2.
	Needs *infra.Needs `json:"needs,omitempty"`
}

// EncodeChecksums describes a collected archive and its packed form in JSON, with paths relative to dir.
func (a *Archive) EncodeChecksums(packed []byte, dir string, needs *infra.Needs) ([]byte, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	fromDir := func(name string) string {
		path, _ := filepath.Rel(dir, filepath.Join(a.root, name)) // both are absolute
		return filepath.ToSlash(path)
	}
	sums := checksums{Archive: fmt.Sprintf("%x", sha256.Sum256(packed)), Files: map[string]string{}, Unpacked: []string{}}
	sums.Needs = needs
	for name, content := range a.Files {
		sums.Files[fromDir(name)] = fmt.Sprintf("%x", sha256.Sum256(content))
	}
	for _, source := range a.Sources {
		for _, name := range a.listVisibleFiles(source) {
			if _, isPacked := a.Files[name]; !isPacked {
				sums.Unpacked = append(sums.Unpacked, fromDir(name))
			}
		}
	}
	text, err := json.MarshalIndent(sums, "", "  ")
	return append(text, '\n'), err
}

// listVisibleFiles follows links, as OpenTofu's fileset does.
func (a *Archive) listVisibleFiles(path string) (names []string) {
	const maxDepth = 16 // a link may lead to a parent
	entries, err := os.ReadDir(filepath.Join(a.root, path))
	if err != nil {
		return []string{path}
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") && strings.Count(path, "/") < maxDepth {
			names = append(names, a.listVisibleFiles(filepath.Join(path, entry.Name()))...)
		}
	}
	return names
}

package config

import (
	"path/filepath"
	"slices"
)

// Included returns the files that !file names: those with nothing but certificates that are named by a
// relative path, which can be copied along with the inventory, and all others as they are written.
func (f *Files) Included() (certificates, others []string) {
	for _, n := range f.sources() {
		if n.ShortTag() != "!file" {
			continue
		}
		folder := filepath.Dir(f.Pos(n).File)
		path := filepath.Join(folder, n.Value)
		if !filepath.IsAbs(n.Value) && isPublic(path) {
			certificates = append(certificates, path)
		} else {
			others = append(others, n.Value)
		}
	}
	slices.Sort(certificates)
	slices.Sort(others)
	return slices.Compact(certificates), slices.Compact(others)
}

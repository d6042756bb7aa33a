// Package mounts reads the mount table.
package mounts

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Mount is a mounted file system.
type Mount struct {
	Device     string // its number, such as 8:1
	Root       string // the directory of the file system that is mounted: "/" unless it is a bind mount or a subvolume
	IsReadOnly bool
}

// Table has the mounts by their mount points. A mount hides earlier ones on the same directory.
type Table map[string]Mount

// Has reports whether something is mounted exactly at a path.
func (t Table) Has(path string) bool { return t[path].Device != "" }

// Read returns the mounts that this process sees.
func Read(ctx context.Context, r modules.Reader) (Table, error) {
	text, err := r.ReadFile(ctx, "/proc/self/mountinfo", 16<<20)
	return Parse(string(text)), err
}

// Parse parses /proc/PID/mountinfo.
func Parse(mountinfo string) Table {
	const device, root, point, options = 2, 3, 4, 5
	table := Table{}
	for line := range strings.Lines(mountinfo) {
		if f := strings.Fields(line); len(f) > options {
			// After a disk error, only the options of the file system, which come last, have "ro". In newer kernels ext4
			// keeps "rw", and adds "emergency_ro".
			all := strings.Split(f[options]+","+f[len(f)-1], ",")
			isReadOnly := slices.Contains(all, "ro") || slices.Contains(all, "emergency_ro")
			table[Unescape(f[point])] = Mount{f[device], Unescape(f[root]), isReadOnly}
		}
	}
	return table
}

// Unescape returns the path that a field of a mount table stands for.
func Unescape(field string) string {
	if !strings.Contains(field, `\`) {
		return field
	}
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(field)
}

// Package linux converts names and modes to the forms that systemd and the kernel use.
package linux

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// UnitName adds .service to a name without a unit type.
func UnitName(name string) string {
	kinds := []string{
		".service", ".socket", ".timer", ".mount", ".automount", ".target", ".path", ".slice", ".scope", ".swap", ".device",
	}
	if slices.Contains(kinds, path.Ext(name)) {
		return name
	}
	return name + ".service"
}

// SysctlPath returns a key's path below /proc/sys. As in sysctl.d(5), the first . or /
// in a key is its separator.
func SysctlPath(key string) string {
	if i := strings.IndexAny(key, "./"); i >= 0 && key[i] == '.' {
		key = strings.NewReplacer(".", "/", "/", ".").Replace(key)
	}
	return path.Join("/proc/sys", key)
}

// ModeBits returns the Unix permission bits of a mode: 0o2750 is setgid and 0750. It accepts setuid, setgid and sticky
// both as Go's flags and as Unix bits.
func ModeBits(mode fs.FileMode) uint32 {
	bits := uint32(mode.Perm()) | uint32(mode)&0o7000
	if mode&fs.ModeSetuid != 0 {
		bits |= 0o4000
	}
	if mode&fs.ModeSetgid != 0 {
		bits |= 0o2000
	}
	if mode&fs.ModeSticky != 0 {
		bits |= 0o1000
	}
	return bits
}

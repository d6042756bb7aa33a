package modules

import "strings"

// VersionMatches reports whether a version is the wanted one. A trailing * in the
// wanted version matches any ending.
//
// Deprecated: Use apt.VersionMatches.
func VersionMatches(wanted, version string) bool {
	if prefix, ok := strings.CutSuffix(wanted, "*"); ok {
		return strings.HasPrefix(version, prefix)
	}
	return wanted == version
}

// ArchiveName returns the name of a package's file in apt's archive.
//
// Deprecated: Use apt.ArchiveName.
func ArchiveName(name, version, arch string) string {
	return name + "_" + strings.ReplaceAll(version, ":", "%3a") + "_" + arch + ".deb"
}

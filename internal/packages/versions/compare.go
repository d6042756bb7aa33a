package versions

import (
	"slices"
	"strconv"
	"strings"
)

// Older reports whether the upstream part of version is lower than the second argument, such as "1.5". It returns false
// if version does not begin with a number.
func Older(version, than string) bool {
	upstream := Upstream(version)
	return upstream != "" && slices.Compare(parseVersion(upstream), parseVersion(than)) < 0
}

func parseVersion(version string) []int {
	var list []int
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part)
		list = append(list, n)
	}
	return list
}

// FromTo describes an upgrade by the versions before and after it.
func FromTo(before, after string) string {
	if before == after {
		return after + ", package renewed"
	}
	return before + " -> " + after
}

// Matches reports whether a version matches the wanted pattern. A trailing * in the pattern is a wildcard.
func Matches(wanted, version string) bool {
	if prefix, ok := strings.CutSuffix(wanted, "*"); ok {
		return strings.HasPrefix(version, prefix)
	}
	return wanted == version
}

// ArchiveName returns the file name of a package in apt's cache.
func ArchiveName(name, version, arch string) string {
	return name + "_" + strings.ReplaceAll(version, ":", "%3a") + "_" + arch + ".deb"
}

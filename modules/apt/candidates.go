//nolint:staticcheck // what is deprecated in modules implements this package
package apt

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Offer has the versions of a package that are installed and that apt would
// install; "" means none.
type Offer struct{ Installed, Candidate string }

// Upgradable reports whether the candidate differs from the installed version.
// apt offers a lower version only when a pin asks for it.
func (o Offer) Upgradable() bool { return modules.Offer(o).Upgradable() }

// Offers asks apt for the installed and the candidate version of packages. Names
// that apt does not know are left out.
func Offers(ctx context.Context, r modules.Reader, names ...string) (map[string]Offer, error) {
	found, err := modules.Offers(ctx, r, names...)
	return converted(found, func(o modules.Offer) Offer { return Offer(o) }), err
}

// Candidates asks apt which version of each package it would install. Packages
// that it cannot install are left out.
func Candidates(ctx context.Context, r modules.Reader, names ...string) (map[string]string, error) {
	return modules.Candidates(ctx, r, names...)
}

// UpstreamCandidates returns the upstream part of each candidate, so that hosts
// with different releases of the distribution can be compared; "none" stands for
// a package without a candidate.
func UpstreamCandidates(ctx context.Context, r modules.Reader, names ...string) (map[string]string, error) {
	return modules.UpstreamCandidates(ctx, r, names...)
}

// Upstream returns the upstream part of a package's version, such as 17.11 for
// 17.11-0+deb13u1, or "" when the version does not begin with a number.
func Upstream(version string) string { return modules.Upstream(version) }

// Older reports whether the upstream part of a package's version comes before another, such as 1.5.
// It is false where the version does not begin with a number.
func Older(version, than string) bool {
	upstream := Upstream(version)
	return upstream != "" && slices.Compare(numbers(upstream), numbers(than)) < 0
}

func numbers(version string) []int {
	var list []int
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part)
		list = append(list, n)
	}
	return list
}

// FromTo describes an upgrade by the versions before and after it.
func FromTo(before, after string) string { return modules.FromTo(before, after) }

// VersionMatches reports whether a version is the wanted one. A trailing * in the
// wanted version matches any ending.
func VersionMatches(wanted, version string) bool {
	return modules.VersionMatches(wanted, version)
}

// ArchiveName returns the name of a package's file in apt's archive.
func ArchiveName(name, version, arch string) string {
	return modules.ArchiveName(name, version, arch)
}

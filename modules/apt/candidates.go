//nolint:staticcheck // this package wraps deprecated names in modules
package apt

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Offer holds the installed and the candidate version of a package; "" means none.
type Offer struct{ Installed, Candidate string }

// Upgradable reports whether the candidate differs from the installed version. The candidate can be older only if an
// apt pin forces a downgrade.
func (o Offer) Upgradable() bool { return modules.Offer(o).Upgradable() }

// Offers queries apt for the installed and the candidate version of packages. Unknown packages are omitted.
func Offers(ctx context.Context, r modules.Reader, names ...string) (map[string]Offer, error) {
	found, err := modules.Offers(ctx, r, names...)
	return convertValues(found, func(o modules.Offer) Offer { return Offer(o) }), err
}

// Candidates returns the version of each package that apt would install. Packages without a candidate are omitted.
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
func FromTo(before, after string) string { return modules.FromTo(before, after) }

// VersionMatches reports whether a version matches the wanted pattern. A trailing * in the pattern is a wildcard.
func VersionMatches(wanted, version string) bool {
	return modules.VersionMatches(wanted, version)
}

// ArchiveName returns the file name of a package in apt's cache.
func ArchiveName(name, version, arch string) string {
	return modules.ArchiveName(name, version, arch)
}

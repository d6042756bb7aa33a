package modules

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Offer has the versions of a package that are installed and that apt would
// install; "" means none.
//
// Deprecated: Use apt.Offer.
type Offer struct{ Installed, Candidate string }

// Upgradable reports whether the candidate differs from the installed version.
// apt offers a lower version only when a pin asks for it.
func (o Offer) Upgradable() bool {
	return o.Installed != "" && o.Candidate != "" && o.Installed != o.Candidate
}

// Offers asks apt for the installed and the candidate version of packages. Names
// that apt does not know are left out.
//
// Deprecated: Use apt.Offers.
func Offers(ctx context.Context, r Reader, names ...string) (map[string]Offer, error) {
	if err := checkPackageNames(names); err != nil {
		return nil, err
	}
	result, err := r.Query(ctx, Command{Argv: append([]string{"apt-cache", "policy"}, names...)})
	if err != nil {
		return nil, fmt.Errorf("asking apt for versions: %w", err)
	}
	return parsePolicy(string(result.Stdout)), nil
}

// Candidates asks apt which version of each package it would install. Packages
// that it cannot install are left out.
//
// Deprecated: Use apt.Candidates.
func Candidates(ctx context.Context, r Reader, names ...string) (map[string]string, error) {
	offers, err := Offers(ctx, r, names...)
	candidates := map[string]string{}
	for name, offer := range offers {
		if offer.Candidate != "" {
			candidates[name] = offer.Candidate
		}
	}
	return candidates, err
}

// UpstreamCandidates returns the upstream part of each candidate, so that hosts
// with different releases of the distribution can be compared; "none" stands for
// a package without a candidate.
//
// Deprecated: Use apt.UpstreamCandidates.
func UpstreamCandidates(ctx context.Context, r Reader, names ...string) (map[string]string, error) {
	offers, err := Offers(ctx, r, names...)
	upstream := map[string]string{}
	for _, name := range names {
		upstream[name] = cmp.Or(Upstream(offers[name].Candidate), "none")
	}
	return upstream, err
}

func parsePolicy(text string) map[string]Offer {
	offers := map[string]Offer{}
	name := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if head, ok := strings.CutSuffix(line, ":"); ok && !strings.HasPrefix(line, " ") {
			name = head
			offers[name] = Offer{}
			continue
		}
		offer := offers[name]
		if version, ok := strings.CutPrefix(line, "  Installed: "); ok && version != "(none)" {
			offer.Installed = version
		} else if version, ok := strings.CutPrefix(line, "  Candidate: "); ok && version != "(none)" {
			offer.Candidate = version
		} else {
			continue
		}
		offers[name] = offer
	}
	return offers
}

var upstream = regexp.MustCompile(`^(?:\d+:)?(\d+(?:\.\d+)*)`)

// Upstream returns the upstream part of a package's version, such as 17.11 for
// 17.11-0+deb13u1, or "" when the version does not begin with a number.
//
// Deprecated: Use apt.Upstream.
func Upstream(version string) string {
	if found := upstream.FindStringSubmatch(version); found != nil {
		return found[1]
	}
	return ""
}

// FromTo describes an upgrade by the versions before and after it.
//
// Deprecated: Use apt.FromTo.
func FromTo(before, after string) string {
	if before == after {
		return after + ", package renewed"
	}
	return before + " -> " + after
}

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

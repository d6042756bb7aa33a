package apt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
)

// Offer holds the installed and the candidate version of a package; "" means none.
type Offer struct{ Installed, Candidate string }

// Upgradable reports whether the candidate differs from the installed version. The candidate can be older only if an
// apt pin forces a downgrade.
func (o Offer) Upgradable() bool {
	return o.Installed != "" && o.Candidate != "" && o.Installed != o.Candidate
}

// Offers queries apt for the installed and the candidate version of packages. Unknown packages are omitted.
func Offers(ctx context.Context, r modules.Reader, names ...string) (map[string]Offer, error) {
	if err := checkPackageNames(names); err != nil {
		return nil, err
	}
	if c := bundle.From(ctx); c != nil && c.Unwritten != nil {
		return predictOffers(ctx, r, c.Unwritten, names)
	}
	result, err := r.Query(ctx, modules.Command{Argv: append([]string{"apt-cache", "policy"}, names...),
		Env: aptSourceEnv(ctx)})
	if err != nil {
		return nil, fmt.Errorf("querying apt for versions: %w", err)
	}
	return parsePolicy(string(result.Stdout)), nil
}

// versionPinsPath replaces /etc/apt/preferences during the installation of exact versions.
const versionPinsPath = "/run/pgrun/apt.pref"

var binaryRebuild = regexp.MustCompile(`\+b\d+$`)

// renderVersionPins makes apt prefer each exact version for all packages that have it. Packages of one source often
// depend on each other's exact version, and apt tries only the candidate of a dependency.
func (m Packages) renderVersionPins() string {
	var exact []string
	for _, version := range m.Versions {
		if version != "" && !strings.HasSuffix(version, "*") {
			exact = append(exact, version, binaryRebuild.ReplaceAllString(version, ""))
		}
	}
	slices.Sort(exact)
	text := ""
	for _, version := range slices.Compact(exact) {
		text += "Package: /./\nPin: version " + version + "\nPin-Priority: 999\n\n"
	}
	return text
}

// writeVersionPins writes the pins, if there are any, followed by the host's own.
func (m Packages) writeVersionPins(ctx context.Context, h modules.Host) error {
	pins := m.renderVersionPins()
	if pins == "" {
		return nil
	}
	own, err := modules.ReadOptional(ctx, h, "/etc/apt/preferences", modules.MaxFile)
	if err != nil {
		return err
	}
	return writeRoot(ctx, h, versionPinsPath, append([]byte(pins), own...), 0o644)
}

// Candidates returns the version of each package that apt would install. Packages without a candidate are omitted.
func Candidates(ctx context.Context, r modules.Reader, names ...string) (map[string]string, error) {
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
func UpstreamCandidates(ctx context.Context, r modules.Reader, names ...string) (map[string]string, error) {
	offers, err := Offers(ctx, r, names...)
	upstream := map[string]string{}
	for _, name := range names {
		upstream[name] = cmp.Or(versions.Upstream(offers[name].Candidate), "none")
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

// Package versions chooses the package versions of a new host: those that its peers have on hold, where apt offers
// them.
package versions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/consult"
)

// Peers are the answers to queries.Versions.
type Peers []queries.Listing

// ReadPeers returns what the hosts had on hold when the first of them asked. With --local there are none.
func ReadPeers(ctx context.Context, c consult.Controller) Peers {
	answers, _ := queries.Versions.Ask(ctx, c) // it fails only with --local, or outside a run
	return answers
}

// Own returns the hosts of this host's cluster.
func (p Peers) Own() Peers {
	return slices.DeleteFunc(slices.Clone(p), func(a queries.Listing) bool { return a.Foreign })
}

// Holding returns the hosts that have one of the packages.
func (p Peers) Holding(names ...string) Peers {
	return slices.DeleteFunc(slices.Clone(p), func(a queries.Listing) bool { return countHeld(a, names) == 0 })
}

// Models returns the hosts whose version of a package counts: those of another cluster only if no own host has it.
func (p Peers) Models(name string) Peers {
	if own := p.Own().Holding(name); len(own) > 0 {
		return own
	}
	return p.Holding(name)
}

// Differing returns the hosts that have another upstream version of a package.
func (p Peers) Differing(name, version string) Peers {
	return slices.DeleteFunc(p.Holding(name), func(a queries.Listing) bool {
		return isSameUpstream(a.Value[name], version)
	})
}

func countHeld(a queries.Listing, names []string) (count int) {
	for _, name := range names {
		if a.Value[name] != "" {
			count++
		}
	}
	return count
}

var upstreamPattern = regexp.MustCompile(`^(?:\d+:)?(\d+(?:\.\d+)*)`)

// Upstream returns the upstream part of a package's version, or "" if that does not begin with a number.
func Upstream(version string) string {
	if found := upstreamPattern.FindStringSubmatch(version); found != nil {
		return found[1]
	}
	return ""
}

func isSameUpstream(a, b string) bool { return Upstream(a) == Upstream(b) }

// Choose returns a version for each package of which apt offers what a peer has.
func (p Peers) Choose(ctx context.Context, r modules.Reader, names ...string) (map[string]string, error) {
	holders := p.Holding(names...)
	if len(holders) == 0 {
		return nil, nil
	}
	available, err := listAvailable(ctx, r, names)
	if err != nil {
		return nil, err
	}
	// Versions that one host has together can be installed together, so the most similar host comes first.
	slices.SortStableFunc(holders, func(a, b queries.Listing) int {
		return cmp.Compare(countHeld(b, names), countHeld(a, names))
	})
	chosen := map[string]string{}
	for _, name := range names {
		if version := holders.Models(name).findOffered(name, available[name]); version != "" {
			chosen[name] = version
		}
	}
	return chosen, nil
}

// policyVersion matches a line of apt's version table whose priority allows an installation.
var policyVersion = regexp.MustCompile(`^ (?:   |\*\*\*) (\S+) [1-9]`)

// listAvailable returns the versions of each package that apt has and no pin forbids, the newest first.
func listAvailable(ctx context.Context, r modules.Reader, names []string) (map[string][]string, error) {
	policy := modules.Command{Argv: append([]string{"apt-cache", "policy"}, names...)}
	if c := bundle.From(ctx); c != nil {
		if c.Unwritten != nil {
			return c.Unwritten.ListVersions(), nil
		}
		policy.Env = []string{"APT_CONFIG=" + bundle.HostConfig}
	}
	result, err := r.Query(ctx, policy)
	if err != nil {
		return nil, fmt.Errorf("querying apt for versions: %w", err)
	}
	available, name := map[string][]string{}, ""
	for line := range strings.Lines(string(result.Stdout)) {
		if !strings.HasPrefix(line, " ") {
			name = strings.TrimSuffix(line, ":\n")
		} else if found := policyVersion.FindStringSubmatch(line); found != nil {
			available[name] = append(available[name], found[1])
		}
	}
	return available, nil
}

// findOffered returns the first peer's version that is available. Another build of it will do, as on another release
// of the distribution.
func (p Peers) findOffered(name string, available []string) string {
	for _, peer := range p {
		held := peer.Value[name]
		if slices.Contains(available, held) {
			return held
		}
		if i := slices.IndexFunc(available, func(v string) bool { return isSameUpstream(v, held) }); i >= 0 {
			return available[i]
		}
	}
	return ""
}

// UpgradeCommand returns the command that upgrades only the packages of one role, from the inventory's source.
func UpgradeCommand(role string, more ...string) advice.Text {
	return advice.Command(append([]string{"rolling-upgrade.yml", "-t", "apt_repo," + role}, more...)...)
}

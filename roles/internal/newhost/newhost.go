// Package newhost compares the package versions that a host is about to get with those of its peers. Each role
// decides which differences it refuses.
package newhost

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// ListAwaited returns the packages that peers have on hold, and this host does not yet. A host that is set up asks
// nobody.
func ListAwaited(ctx context.Context, o *runner.Observer, names ...string) ([]string, error) {
	installed, err := apt.InstalledPackages(ctx, o)
	if err != nil {
		return nil, err
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return installed[name].Installed() && installed[name].Selection == "hold"
	})
	if len(missing) == 0 {
		return nil, nil
	}
	peers := versions.ReadPeers(ctx, o.Controller)
	return slices.DeleteFunc(missing, func(name string) bool { return len(peers.Holding(name)) == 0 }), nil
}

// Prediction is the version of a package that a host will have.
type Prediction struct {
	Host, Name  string
	Version     string // "" if it is unknown, or if the host does not await the package
	Candidate   string // "" if it is unknown
	IsInstalled bool   // the host's image came with it
	HasBundle   bool   // the host installs from one
	Peers       versions.Peers
}

// CandidateFunc returns apt's candidate for a package, or "" if that is not known yet.
type CandidateFunc func(ctx context.Context, o *runner.Observer, name string) (string, error)

// PredictVersion returns what the installation of a package would leave on this host.
func PredictVersion(ctx context.Context, o *runner.Observer, name string, offered CandidateFunc) (Prediction, error) {
	p := Prediction{Host: o.Host.Name, Name: name, HasBundle: bundle.From(ctx) != nil}
	awaited, err := ListAwaited(ctx, o, name)
	if err != nil || len(awaited) == 0 {
		return p, err
	}
	p.Peers = versions.ReadPeers(ctx, o.Controller)
	if p.Candidate, err = offered(ctx, o, name); err != nil {
		return p, err
	}
	p.Version, err = apt.InstalledVersion(ctx, o, name)
	if p.IsInstalled = p.Version != ""; err != nil || p.IsInstalled || p.Candidate == "" {
		return p, err
	}
	chosen, err := p.Peers.Choose(ctx, o, name)
	p.Version = cmp.Or(chosen[name], p.Candidate)
	return p, err
}

// ListDiffering returns those of the peers that have another upstream version.
func (p Prediction) ListDiffering(peers versions.Peers) versions.Peers {
	if p.Version == "" {
		return nil
	}
	return peers.Differing(p.Name, p.Version)
}

// Describe returns the difference from a peer.
func (p Prediction) Describe(peer queries.Listing) string {
	verb := "would get"
	if p.IsInstalled {
		verb = "has"
	}
	return fmt.Sprintf("%s %s %s %s, but %s has %s", p.Host, verb, p.Name, versions.Upstream(p.Version), peer.Host,
		versions.Upstream(peer.Value[p.Name]))
}

// IsSourceBehind reports whether a peer has a newer upstream version than apt offers here.
func (p Prediction) IsSourceBehind(peer queries.Listing) bool {
	return versions.Older(p.Candidate, versions.Upstream(peer.Value[p.Name]))
}

// RefuseSource refuses a host whose source is behind a peer. No upgrade ends that difference.
func (p Prediction) RefuseSource(peer queries.Listing, why string) error {
	return runner.Refusing("%s", p.Describe(peer)).Because("%s, and apt has none as new on %s", why, p.Host).
		Next("%s", p.AdviseOnSource(peer))
}

// AdviseOnArchive says where a host gets a version that apt.postgresql.org has replaced.
func AdviseOnArchive(o *runner.Observer) string {
	return fmt.Sprintf("PGDG keeps older versions in its archive: for %s, set `apt_repo: {uris: "+
		"[https://apt-archive.postgresql.org/pub/repos/apt], suites: [%s-pgdg-archive]}`", o.Host.Name, o.Facts.Codename)
}

// AdviseOnSource says how a host whose source is behind gets a peer's version.
func (p Prediction) AdviseOnSource(peer queries.Listing) string {
	if p.HasBundle {
		return "set apt_repo.path to the bundle from which " + peer.Host + " was last upgraded, or to a newer one"
	}
	return fmt.Sprintf("give %s the package sources of %s (apt_repo), or wait until its mirror has that version",
		p.Host, peer.Host)
}

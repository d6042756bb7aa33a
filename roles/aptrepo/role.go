// Package aptrepo sets up the source of a cluster's packages. It also installs the
// packages that a host lacks, for all of its roles at once.
package aptrepo

import (
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry.
const Name = "apt_repo"

// The sources of packages.
const (
	sourcePGDG         = "pgdg"
	sourceDistribution = "distribution"
	sourceMirror       = "mirror"
	Folder             = "folder"
	sourceBundle       = "bundle"
)

// pgdgFingerprint is the full fingerprint of the key that signs apt.postgresql.org. Short key IDs can be forged.
const pgdgFingerprint = "B97B0AFCAA1A47F044F244A07FCC7D46ACCC4CF8"

// The locations of pgrun's apt source and its key.
const (
	sourcesDir = "/etc/apt/sources.list.d"
	ownSources = "pgrun.sources"
	ownKey     = "/etc/apt/keyrings/pgrun.asc"
)

// pgdgKey is the key as Debian's own package postgresql-common ships it.
//
//go:embed pgdg.asc
var pgdgKey []byte

// Role is the section apt_repo: where apt gets PostgreSQL and related packages.
type Role struct {
	// Where the packages come from. `pgdg` is apt.postgresql.org, which offers every supported major version for every
	// distribution release soon after it is published. `mirror` is a copy of that repository, or another signed one.
	// `distribution` uses only the repositories that the host already has. For hosts without a network, `bundle` is a
	// directory on the controller that bundle.yml has filled, and `folder` one on the host that you fill yourself.
	Source string `yaml:"source"`
	// With source `bundle`, where bundle.yml gets the packages for a newer one: `pgdg` (the default), `mirror` or
	// `distribution`. The keys uris to fingerprint then describe that repository.
	From string `yaml:"from"`
	// The repository's URLs. With source `pgdg` the default is https://apt.postgresql.org/pub/repos/apt; with `mirror` a
	// URL is required. To use a proxy, set Acquire::http::Proxy in a file in /etc/apt/apt.conf.d; that applies to all of
	// apt's sources.
	URIs []string `yaml:"uris"`
	// The repository's suites. The default is the one for the host's release, such
	// as trixie-pgdg.
	Suites []string `yaml:"suites"`
	// The repository's components. The default is main, or none for a flat
	// repository, whose suite ends in a slash.
	Components []string `yaml:"components"`
	// The key that signs a mirror: an armoured OpenPGP public key. The default is
	// the key of apt.postgresql.org, which also signs plain copies of it.
	Key string `yaml:"key"`
	// The fingerprint of the key, all 40 digits. A key whose fingerprint differs is refused.
	Fingerprint string `yaml:"fingerprint"`
	// With source `bundle`, the directory on the machine where pgrun runs; a relative path starts at the file that sets
	// it. With source `folder`, the directory on the host. That needs a package index (Packages, Packages.gz or
	// Packages.xz), as written by `dpkg-scanpackages`. Nothing in it is signed, so the directory, its contents and its
	// parents must belong to root, be writable only by root, and not be symbolic links.
	Path string `yaml:"path"`
	// Further packages to install, such as your tools, or what your own tasks and roles need. A bundle includes them.
	// They are not put on hold, and their installation starts no service.
	Packages []string `yaml:"packages"`
}

// New returns the role with its default settings.
func New() runner.Role { return &Role{Source: sourcePGDG} }

// BaseRole makes the built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// Apply sets up the apt repository and installs the packages that the host's roles need.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.ensureSource(ctx, t); err != nil {
		return err
	}
	if err := installAll(ctx, t); err != nil || len(r.Packages) == 0 {
		return err
	}
	return t.Ensure(ctx, apt.Packages{Names: r.Packages})
}

// ensureSource adds the repository, or removes one from an earlier run.
func (r *Role) ensureSource(ctx context.Context, t *runner.Target) error {
	refuse := r.refuseSource
	if r.Source == sourceBundle && !t.Tagged { // the checks have simulated the installation
		refuse = ensureIndex
	}
	if err := refuse(ctx, t); err != nil {
		return err
	}
	switch r.Source {
	case sourcePGDG, sourceMirror:
		return t.Ensure(ctx, apt.Packages{Names: []string{"ca-certificates"}}, r.buildRepository(t.Facts.Codename))
	case Folder:
		return t.Ensure(ctx, apt.Repository{
			Name: "pgrun", URIs: []string{r.directoryURI()}, Suites: []string{"./"}, Trusted: true,
		}, removeKeyStep())
	default:
		return t.Ensure(ctx, // remove the files of an earlier source
			modules.File{Path: sourcesDir + "/" + ownSources, Absent: true},
			modules.File{Path: "/var/lib/pgrun/apt/pgrun", Absent: true},
			removeKeyStep(),
		)
	}
}

// removeKeyStep removes the signing key of a previously configured source.
func removeKeyStep() modules.File { return modules.File{Path: ownKey, Absent: true} }

func (r *Role) buildRepository(codename string) apt.Repository {
	repository := apt.Repository{
		Name: "pgrun", URIs: r.URIs, Suites: r.Suites, Components: r.Components,
		Key: pgdgKey, Fingerprint: pgdgFingerprint,
	}
	if len(repository.URIs) == 0 {
		repository.URIs = []string{pgdgURI}
	}
	if len(repository.Suites) == 0 {
		repository.Suites = []string{codename + "-pgdg"}
	}
	if len(repository.Components) == 0 && !isFlatSuite(repository.Suites[0]) {
		repository.Components = []string{"main"}
	}
	if r.Key != "" {
		repository.Key, repository.Fingerprint = []byte(r.Key), normalizeFingerprint(r.Fingerprint)
	}
	return repository
}

// published describes the package source to other roles, whose decisions depend on apt's candidate versions.
type published struct {
	Source string
	URIs   []string // of a repository that the operator maintains
}

// Publish shares the package source with other roles, unless the source is apt.postgresql.org itself.
func (r *Role) Publish(*runner.View) any {
	switch {
	case r.Source == Folder:
		return published{Source: Folder, URIs: []string{r.directoryURI()}}
	case r.Source == sourceBundle:
		return published{Source: sourceBundle}
	case r.Source == sourceDistribution || len(r.URIs) > 0:
		return published{Source: r.Source, URIs: r.URIs}
	}
	return nil
}

func (r *Role) directoryURI() string { return "file:" + strings.TrimRight(r.Path, "/") }

// Adds reports whether pgrun adds an apt source to the host. A bundle is none: apt reads it from the checks on.
func Adds(v *runner.View) bool {
	data, _ := runner.Published[published](v.Host, Name)
	return data.Source != sourceDistribution && data.Source != sourceBundle
}

// Awaited reports whether the inventory names a mirror or a package directory that is not yet among apt's sources. In
// that case the available package versions are unknown.
func Awaited(ctx context.Context, o *runner.Observer) (bool, error) {
	data, _ := runner.Published[published](o.Host, Name)
	if len(data.URIs) == 0 && data.Source != sourceBundle {
		return false, nil
	}
	there, err := data.isSetUp(ctx, o)
	return err == nil && !there, err
}

// pgdgURI is the default repository URL for the source "pgdg".
const pgdgURI = "https://apt.postgresql.org/pub/repos/apt"

// Offered returns the version of a package that apt would install, or "" if unknown. The version is unknown until apt
// has the inventory's package source and its package lists.
func Offered(ctx context.Context, o *runner.Observer, name string) (string, error) {
	// A guest runs on another cluster's machine, and that cluster manages the packages.
	if o.Host.Guest() {
		return "", nil
	}
	if data, _ := runner.Published[published](o.Host, Name); data.Source != sourceDistribution {
		there, err := data.isSetUp(ctx, o)
		if err != nil {
			return "", err
		}
		if !there {
			return "", nil
		}
	}
	candidates, err := apt.Candidates(ctx, o, name)
	if err != nil { // the installation step reports apt errors, and apt_repo may still fix them
		return "", context.Cause(ctx)
	}
	return candidates[name], nil
}

// isSetUp reports whether the candidates are those of the source that pgrun adds.
func (p published) isSetUp(ctx context.Context, r modules.Reader) (bool, error) {
	switch {
	case p.Source == sourceBundle:
		if c := bundle.From(ctx); c != nil && c.Unwritten != nil {
			return true, nil
		}
		return hasIndex(ctx, r)
	case len(p.URIs) == 0:
		return hasSourceURIs(ctx, r, []string{pgdgURI})
	}
	return hasSourceURIs(ctx, r, p.URIs)
}

// hasSourceURIs reports whether pgrun's apt source has these URIs.
func hasSourceURIs(ctx context.Context, r modules.Reader, uris []string) (bool, error) {
	text, err := r.ReadFile(ctx, sourcesDir+"/"+ownSources, modules.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return slices.ContainsFunc(parseStanzas(string(text)), func(s source) bool {
		return slices.Equal(s.uris, uris)
	}), nil
}

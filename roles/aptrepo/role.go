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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "apt_repo"

// The sources of packages.
const (
	PGDG         = "pgdg"
	Distribution = "distribution"
	Mirror       = "mirror"
	Folder       = "folder"
)

// Fingerprint of the key that signs apt.postgresql.org, whole: short key ids
// can be forged.
const Fingerprint = "B97B0AFCAA1A47F044F244A07FCC7D46ACCC4CF8"

// Where the module keeps what is pgrun's.
const (
	sourcesDir = "/etc/apt/sources.list.d"
	ownSources = "pgrun.sources"
	ownKey     = "/etc/apt/keyrings/pgrun.asc"
)

// pgdgKey is the key as Debian's own package postgresql-common ships it.
//
//go:embed pgdg.asc
var pgdgKey []byte

// Role says where apt takes PostgreSQL and its companions from.
type Role struct {
	// Where the packages come from. pgdg is apt.postgresql.org, which has every
	// supported major version for every release soon after it is published. mirror
	// is a copy of it, or another signed repository. folder is a folder of .deb
	// files on the host, for hosts without a network. distribution adds no
	// repository to those that the host has.
	Source string `yaml:"source"`
	// The repository's addresses. pgdg has a default,
	// https://apt.postgresql.org/pub/repos/apt; mirror needs one. A proxy is a
	// setting of apt, for all its sources: Acquire::http::Proxy in a file below
	// /etc/apt/apt.conf.d.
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
	// The fingerprint of the key, all 40 digits. A key with another one is
	// refused.
	Fingerprint string `yaml:"fingerprint"`
	// The folder on the host, where the source is folder. It needs an index of its
	// packages (Packages, Packages.gz or Packages.xz), as `dpkg-scanpackages`
	// writes it. Nothing there is signed, so all of it and the folders above must
	// belong to root, have no links among them, and be writable by nobody else.
	Path string `yaml:"path"`
}

// New returns the section with its defaults.
func New() runner.Role { return &Role{Source: PGDG} }

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// Apply sets the repository up, and installs from it what the host's roles need.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.ensureSource(ctx, t); err != nil {
		return err
	}
	return install(ctx, t)
}

// ensureSource adds the repository, or takes an earlier one away.
func (r *Role) ensureSource(ctx context.Context, t *runner.Target) error {
	if err := r.refuseSource(ctx, t); err != nil {
		return err
	}
	switch r.Source {
	case PGDG, Mirror:
		return t.Ensure(ctx, apt.Packages{Names: []string{"ca-certificates"}}, r.repository(t.Facts.Codename))
	case Folder:
		return t.Ensure(ctx, apt.Repository{
			Name: "pgrun", URIs: []string{r.folderURI()}, Suites: []string{"./"}, Trusted: true,
		}, noKey())
	default:
		return t.Ensure(ctx, // of an earlier choice
			modules.File{Path: sourcesDir + "/" + ownSources, Absent: true},
			modules.File{Path: "/var/lib/pgrun/apt/pgrun", Absent: true},
			noKey(),
		)
	}
}

// noKey takes the key of an earlier choice away.
func noKey() modules.File { return modules.File{Path: ownKey, Absent: true} }

func (r *Role) repository(codename string) apt.Repository {
	repository := apt.Repository{
		Name: "pgrun", URIs: r.URIs, Suites: r.Suites, Components: r.Components,
		Key: pgdgKey, Fingerprint: Fingerprint,
	}
	if len(repository.URIs) == 0 {
		repository.URIs = []string{pgdgURI}
	}
	if len(repository.Suites) == 0 {
		repository.Suites = []string{codename + "-pgdg"}
	}
	if len(repository.Components) == 0 && !flat(repository.Suites[0]) {
		repository.Components = []string{"main"}
	}
	if r.Key != "" {
		repository.Key, repository.Fingerprint = []byte(r.Key), fingerprint(r.Fingerprint)
	}
	return repository
}

// published tells roles that choose by apt's candidates where the packages will come from.
type published struct {
	Source string
	URIs   []string // of a repository that the operator fills
}

// Publish tells of any source but apt.postgresql.org itself.
func (r *Role) Publish(*runner.View) any {
	switch {
	case r.Source == Folder:
		return published{Source: Folder, URIs: []string{r.folderURI()}}
	case r.Source == Distribution || len(r.URIs) > 0:
		return published{Source: r.Source, URIs: r.URIs}
	}
	return nil
}

func (r *Role) folderURI() string { return "file:" + strings.TrimRight(r.Path, "/") }

// Adds reports whether the host gets a source beside those that it has.
func Adds(v *runner.View) bool {
	told, _ := runner.Published[published](v.Host, Name)
	return told.Source != Distribution
}

// Awaited reports whether the inventory names a mirror or a folder that apt does not read yet.
// Until it does, nobody knows which versions it will offer.
func Awaited(ctx context.Context, o *runner.Observer) (bool, error) {
	told, _ := runner.Published[published](o.Host, Name)
	if len(told.URIs) == 0 {
		return false, nil
	}
	there, err := reads(ctx, o, told.URIs)
	return err == nil && !there, err
}

// pgdgURI is the repository of the source pgdg, unless the inventory names others.
const pgdgURI = "https://apt.postgresql.org/pub/repos/apt"

// Offered returns the version of a package that apt would install, "" while that is not known: apt
// has no lists, or does not read the inventory's source yet. A guest leaves the question to its owner.
func Offered(ctx context.Context, o *runner.Observer, name string) (string, error) {
	if o.Host.Guest() {
		return "", nil
	}
	if told, _ := runner.Published[published](o.Host, Name); told.Source != Distribution {
		uris := told.URIs
		if len(uris) == 0 {
			uris = []string{pgdgURI}
		}
		there, err := reads(ctx, o, uris)
		if err != nil {
			return "", err
		}
		if !there {
			return "", nil
		}
	}
	candidates, err := apt.Candidates(ctx, o, name)
	if err != nil { // the installation tells of apt's trouble, which apt_repo may still mend
		return "", context.Cause(ctx)
	}
	return candidates[name], nil
}

// reads reports whether pgrun's source for apt has these URIs.
func reads(ctx context.Context, r modules.Reader, uris []string) (bool, error) {
	text, err := r.ReadFile(ctx, sourcesDir+"/"+ownSources, modules.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return slices.ContainsFunc(parseStanzas(string(text)), func(s source) bool {
		return slices.Equal(s.uris, uris)
	}), nil
}

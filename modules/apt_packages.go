package modules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Packages are Debian packages. Installing them starts none of their Services, asks
// no question and removes no other package.
//
// Deprecated: Use apt.Packages.
type Packages struct {
	Names []string
	// Versions maps names to the wanted versions, as dpkg writes them; a trailing *
	// matches any ending. A package without one stays at its installed version.
	Versions map[string]string
	Hold     bool              // hold the names, so that only pgrun upgrades them
	Latest   bool              // upgrade to the candidate version
	Fetch    bool              // only download what would be installed, for a quick upgrade later
	Preseed  map[string]string // files written before the installation where there are none, path to content (0644)
	Services []string          // of the packages and their dependencies; they do not start. None means all services
	LockWait time.Duration     // for another package manager to end; 0 is 5 minutes
}

const (
	packagesDeadline = 30 * time.Minute
	lockWait         = 5 * time.Minute
)

var (
	packageName    = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+(:[a-z0-9-]+)?$`)
	packageVersion = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.+:~-]*\*?$`)
)

func (m Packages) String() string {
	if m.Fetch {
		return "download of packages " + strings.Join(m.Names, ", ")
	}
	return "packages " + strings.Join(m.Names, ", ")
}

// plan is the work that the packages need.
type plan struct {
	lacks []lack
	hold  []string
	held  bool // a package to be changed is held by pgrun; an administrator's hold is respected
}

// lack is one difference between a package and its wanted state.
type lack struct {
	install       string // name or name=version, as apt-get takes it; "" where it is installed
	reason        string
	before, after string // for the diff
}

// isNew reports whether the package is not installed yet.
func (l lack) isNew() bool { return l.install != "" && l.before == "" }

// words returns one field of every lack, without the empty ones.
func (p *plan) words(of func(lack) string) []string {
	var list []string
	for _, l := range p.lacks {
		if word := of(l); word != "" {
			list = append(list, word)
		}
	}
	return list
}

func (p *plan) install() []string { return p.words(func(l lack) string { return l.install }) }

func (p *plan) reasons() []string { return p.words(func(l lack) string { return l.reason }) }

// Check reads dpkg's status file, which needs no other process. Only Latest and
// Fetch ask apt.
func (m Packages) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := m.validate(); err != nil {
		return nil, err
	}
	plan, err := m.plan(ctx, r)
	if err != nil {
		return nil, err
	}
	leftover, err := policyLeftover(ctx, r)
	if err != nil {
		return nil, err
	}
	if leftover {
		plan.lacks = append(plan.lacks, lack{reason: "an interrupted run left " + policyPath + " behind"})
	}
	if len(plan.lacks) == 0 {
		return nil, nil
	}
	change := &Change{
		Summary:  strings.Join(plan.reasons(), ", "),
		Before:   asLines(plan.words(func(l lack) string { return l.before })),
		After:    asLines(plan.words(func(l lack) string { return l.after })),
		Deadline: packagesDeadline + m.lockWait(),
		Brings:   !m.Fetch && slices.ContainsFunc(plan.lacks, lack.isNew),
		Apply:    m.apply,
	}
	if change.Brings {
		change.Foresees, err = plan.foresee(ctx, r)
	}
	return change, err
}

func (m Packages) lockWait() time.Duration { return cmp.Or(max(m.LockWait, 0), lockWait) }

func asLines(list []string) []byte {
	if len(list) == 0 {
		return nil
	}
	return []byte(strings.Join(list, "\n") + "\n")
}

func (m Packages) validate() error {
	if err := checkPackageNames(m.Names); err != nil {
		return err
	}
	for _, name := range m.Services {
		if !plainName.MatchString(name) {
			return fmt.Errorf("%q is not a service name", name)
		}
	}
	for name, version := range m.Versions {
		if !slices.Contains(m.Names, name) {
			return fmt.Errorf("a version is given for %s, which is not one of the packages", name)
		}
		if version != "" && !packageVersion.MatchString(version) {
			return fmt.Errorf("%q is not a version of a Debian package (%s)", version, name)
		}
	}
	return nil
}

// checkPackageNames refuses invalid names, which apt could take for options.
func checkPackageNames(names []string) error {
	for _, name := range names {
		if !packageName.MatchString(name) {
			return fmt.Errorf("%q is not a valid name of a Debian package", name)
		}
	}
	return nil
}

func (m Packages) plan(ctx context.Context, r Reader) (*plan, error) {
	installed, err := InstalledPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	candidates := map[string]string{}
	if m.Latest || m.Fetch {
		if candidates, err = Candidates(ctx, r, m.Names...); err != nil {
			return nil, err
		}
	}
	p := &plan{}
	for _, name := range m.Names {
		m.planOne(p, name, installed[name], candidates[name])
	}
	if m.Fetch {
		return p, p.dropFetched(ctx, r, candidates)
	}
	return p, nil
}

func (m Packages) planOne(p *plan, name string, have Package, candidate string) {
	wanted, reason := m.lacks(name, have, candidate)
	if reason != "" {
		m.add(p, name, wanted, have, candidate, reason)
	}
	if !m.Hold || m.Fetch || reason == "" && have.Selection == "hold" {
		return
	}
	p.hold = append(p.hold, name)
	if reason == "" {
		p.lacks = append(p.lacks, lack{reason: name + " is not held"})
	}
}

// lacks returns why a package has to be installed, and the version if one is
// wanted. The reason is empty when the package is as wanted.
func (m Packages) lacks(name string, have Package, candidate string) (wanted, reason string) {
	wanted = m.Versions[name]
	if !have.Installed() {
		return wanted, name + " is not installed"
	}
	if wanted == "" && m.Latest {
		wanted = candidate
	}
	if wanted == "" || VersionMatches(wanted, have.Version) {
		return "", ""
	}
	return wanted, fmt.Sprintf("%s is %s, not %s", name, have.Version, wanted)
}

func (m Packages) add(p *plan, name, wanted string, have Package, candidate, reason string) {
	word, version := name, candidate
	if wanted != "" {
		word, version = name+"="+wanted, wanted
	}
	l := lack{install: word, reason: reason, after: strings.TrimSpace(name + " " + version)}
	if have.Installed() {
		l.before = name + " " + have.Version
	}
	p.lacks = append(p.lacks, l)
	p.held = p.held || (m.Hold || m.Fetch) && have.Selection == "hold"
}

// dropFetched leaves out packages that are already in apt's archive.
func (p *plan) dropFetched(ctx context.Context, r Reader, candidates map[string]string) error {
	files, err := r.ReadDir(ctx, "/var/cache/apt/archives")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var kept []lack
	for _, l := range p.lacks {
		name, version, pinned := strings.Cut(l.install, "=")
		if candidate := candidates[name]; !pinned || VersionMatches(version, candidate) {
			version = candidate
		}
		if version != "" && fetched(files, name, version) {
			continue
		}
		l.reason += " and not downloaded"
		l.before = "" // a download does not replace the installed version
		kept = append(kept, l)
	}
	p.lacks = kept
	return nil
}

// fetched reports whether a package is in apt's archive, for any architecture.
func fetched(files []string, name, version string) bool {
	name, _, _ = strings.Cut(name, ":")
	version, glob := strings.CutSuffix(version, "*")
	begin, _ := strings.CutSuffix(ArchiveName(name, version, ""), "_.deb")
	if !glob {
		begin += "_"
	}
	return slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(file, begin) })
}

// foresee returns dpkg's status file with the packages that are new, so that check mode
// names each of them once, although several roles ask for it. The version is left out
// where apt decides it.
func (p *plan) foresee(ctx context.Context, r Reader) (Foreseen, error) {
	status, err := readOptional(ctx, r, statusPath, 4*MaxFile)
	if err != nil {
		return Foreseen{}, err
	}
	text := strings.Builder{}
	text.Write(status)
	for _, l := range p.lacks {
		if !l.isNew() {
			continue
		}
		name, version, _ := strings.Cut(l.after, " ")
		selection := "install"
		if slices.Contains(p.hold, name) {
			selection = "hold"
		}
		name, _, _ = strings.Cut(name, ":")
		fmt.Fprintf(&text, "\nPackage: %s\nStatus: %s ok installed\nVersion: %s\n", name, selection,
			strings.TrimSuffix(version, "*"))
	}
	return Foreseen{Files: map[string]Content{statusPath: {Path: statusPath, Data: []byte(text.String())}}}, nil
}

package modules

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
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

func (m Packages) lockWait() time.Duration {
	if m.LockWait > 0 {
		return m.LockWait
	}
	return lockWait
}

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
		if !serviceName.MatchString(name) {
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

package system

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// packageSpec is one item of the name parameter.
type packageSpec struct {
	name, relation, version string
	have                    apt.Package
}

var specPattern = regexp.MustCompile(`^([A-Za-z0-9*?\[][\w+.:*?\[\]!-]*)(?:(>?=)([\w+.:~*?\[\]-]+))?$`)

func parseSpecs(names []string) ([]packageSpec, error) {
	var specs []packageSpec
	for _, name := range names {
		parts := specPattern.FindStringSubmatch(strings.TrimSpace(name))
		if parts == nil {
			return nil, fmt.Errorf("%q is not a package specification: use NAME, NAME=VERSION or NAME>=VERSION", name)
		}
		specs = append(specs, packageSpec{name: parts[1], relation: parts[2], version: parts[3]})
	}
	return specs, nil
}

func matchesGlob(pattern, text string) bool {
	ok, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), text) // a malformed pattern matches nothing
	return ok
}

// expandSpecs returns the packages of the task, with patterns expanded.
func (m *aptTask) expandSpecs(ctx context.Context, c *module.Call) ([]packageSpec, error) {
	given, err := parseSpecs(m.Names)
	if err != nil {
		return nil, err
	}
	installed, err := apt.InstalledPackages(ctx, c.Host)
	if err != nil {
		return nil, err
	}
	var specs []packageSpec
	for _, spec := range given {
		names := []string{spec.name}
		if strings.ContainsAny(spec.name, "*?[") {
			known, err := commandOutput(ctx, c, "apt-cache", "pkgnames")
			if err != nil {
				return nil, err
			}
			names = slices.DeleteFunc(strings.Fields(known), func(name string) bool { return !matchesGlob(spec.name, name) })
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("no package matches %q: check the pattern, or set update_cache: true", spec.name)
		}
		for _, name := range slices.Sorted(slices.Values(names)) {
			specs = append(specs, packageSpec{name, spec.relation, spec.version, installed[name]})
		}
	}
	return specs, nil
}

// allowsVersion reports whether a version satisfies the spec.
func (spec packageSpec) allowsVersion(ctx context.Context, c *module.Call, version string) (bool, error) {
	if spec.relation != ">=" {
		return spec.relation == "" || matchesGlob(spec.version, version), nil
	}
	_, err := commandOutput(ctx, c, "dpkg", "--compare-versions", version, "ge", spec.version)
	if hasExitCode(err, 1) {
		return false, nil
	}
	return err == nil, err
}

func (spec packageSpec) isSatisfied(ctx context.Context, c *module.Call) (bool, error) {
	if !spec.have.Installed() {
		return false, nil
	}
	return spec.allowsVersion(ctx, c, spec.have.Version)
}

// ensurePackages installs or removes the named packages. It does not run apt if dpkg's status file already shows the
// requested state.
func (m *aptTask) ensurePackages(ctx context.Context, c *module.Call, r *aptResult) error {
	specs, err := m.expandSpecs(ctx, c)
	if err != nil {
		return err
	}
	var pending []packageSpec
	for _, spec := range specs {
		met, err := spec.isSatisfied(ctx, c)
		if err != nil {
			return err
		}
		if m.needsApt(spec, met) {
			pending = append(pending, spec)
		}
	}
	if m.State == absent {
		return m.removePackages(ctx, c, r, pending)
	}
	// Mark the packages as manually installed first, so that autoremove in the same task does not remove them.
	if err := markManual(ctx, c, specs); err != nil {
		return err
	}
	return m.installPackages(ctx, c, r, pending)
}

// needsApt reports whether apt must be run for a package.
func (m *aptTask) needsApt(spec packageSpec, met bool) bool {
	switch {
	case m.State == absent:
		remains := !spec.have.Installed() && spec.have.State != "" && spec.have.State != "not-installed"
		return met || remains && (m.Purge || spec.have.Interrupted())
	case m.OnlyUpgrade && !spec.have.Installed():
		return false
	}
	return !met || m.State == latest
}

func (m *aptTask) removePackages(ctx context.Context, c *module.Call, r *aptResult, pending []packageSpec) error {
	if len(pending) == 0 {
		return nil
	}
	return m.aptGet(ctx, c, r, "remove", append([]string{"--"}, namesOf(pending)...)...)
}

func namesOf(specs []packageSpec) []string {
	return lists.Map(specs, func(spec packageSpec) string { return spec.name })
}

func (m *aptTask) installPackages(ctx context.Context, c *module.Call, r *aptResult, pending []packageSpec) error {
	if len(pending) == 0 {
		return nil
	}
	offers, err := apt.Offers(ctx, c.Host, namesOf(pending)...)
	if err != nil {
		return err
	}
	var words []string
	for _, spec := range pending {
		word, err := m.installArg(ctx, c, spec, offers)
		if err != nil {
			return err
		}
		words = appendIf(words, word != "", word)
	}
	if len(words) == 0 {
		return nil
	}
	// A name may refer to a virtual package. If a package that provides it is already installed, apt must not upgrade that
	// package.
	keeps := m.State != latest &&
		!slices.ContainsFunc(pending, func(spec packageSpec) bool { return spec.have.State != "" })
	return m.aptGet(ctx, c, r, "install", slices.Concat(appendIf(nil, keeps, "--no-upgrade"), []string{"--"}, words)...)
}

// installArg returns the apt-get argument for a package, or "" if the newest version is already installed.
func (m *aptTask) installArg(ctx context.Context, c *module.Call, spec packageSpec,
	offers map[string]apt.Offer) (string, error) {
	offer, known := offers[spec.name]
	if !known {
		alone, _, _ := strings.Cut(spec.name, ":")
		offer, known = offers[alone]
	}
	switch {
	case !known: // apt-get would treat the name as a regular expression
		//nolint:revive,staticcheck // Ansible's wording
		return "", modules.Hint(fmt.Errorf("No package matching '%s' is available", spec.name),
			"check the name, or fetch the package lists with update_cache: true")
	case spec.relation == "=":
		return spec.name + "=" + spec.version, nil
	case m.Release != "":
		return spec.name, nil
	}
	fits, err := spec.allowsVersion(ctx, c, offer.Candidate)
	switch {
	case err != nil:
		return "", err
	case !fits:
		return "", fmt.Errorf("no available installation candidate for %s>=%s: apt offers %q",
			spec.name, spec.version, offer.Candidate)
	case spec.have.Installed() && !offer.Upgradable():
		return "", nil
	}
	return spec.name, nil
}

// markManual runs "apt-mark manual" on requested packages that were installed as dependencies, so that autoremove keeps
// them.
func markManual(ctx context.Context, c *module.Call, specs []packageSpec) error {
	if c.Check || c.User.UID != 0 {
		return nil
	}
	states, err := modules.ReadText(ctx, c.Host, "/var/lib/apt/extended_states")
	if err != nil {
		return err
	}
	var names []string
	for _, spec := range specs {
		_, rest, _ := strings.Cut(states, "Package: "+spec.have.Name+"\n")
		entry, _, _ := strings.Cut(rest, "\n\n")
		names = appendIf(names, spec.have.Installed() && strings.Contains(entry, "Auto-Installed: 1"), spec.name)
	}
	if len(names) > 0 {
		_, err = commandOutput(ctx, c, append([]string{"apt-mark", "manual"}, names...)...)
	}
	return err
}

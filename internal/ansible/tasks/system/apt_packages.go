package system

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// wish is an item of the parameter name.
type wish struct {
	name, relation, version string
	have                    apt.Package
}

var wishForm = regexp.MustCompile(`^([A-Za-z0-9*?\[][\w+.:*?\[\]!-]*)(?:(>?=)([\w+.:~*?\[\]-]+))?$`)

func parseWishes(names []string) ([]wish, error) {
	var wishes []wish
	for _, name := range names {
		parts := wishForm.FindStringSubmatch(strings.TrimSpace(name))
		if parts == nil {
			return nil, fmt.Errorf("%q is not a package: write name, name=version or name>=version", name)
		}
		wishes = append(wishes, wish{name: parts[1], relation: parts[2], version: parts[3]})
	}
	return wishes, nil
}

func matches(pattern, text string) bool {
	ok, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), text) // a bad pattern matches nothing
	return ok
}

// wishes returns the packages of the task, with patterns expanded.
func (m *aptTask) wishes(ctx context.Context, c *module.Call) ([]wish, error) {
	given, err := parseWishes(m.Names)
	if err != nil {
		return nil, err
	}
	installed, err := apt.InstalledPackages(ctx, c.Host)
	if err != nil {
		return nil, err
	}
	var wishes []wish
	for _, w := range given {
		names := []string{w.name}
		if strings.ContainsAny(w.name, "*?[") {
			known, err := output(ctx, c, "apt-cache", "pkgnames")
			if err != nil {
				return nil, err
			}
			names = slices.DeleteFunc(strings.Fields(known), func(name string) bool { return !matches(w.name, name) })
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("no package matches %q: check the pattern, or set update_cache: true", w.name)
		}
		for _, name := range slices.Sorted(slices.Values(names)) {
			wishes = append(wishes, wish{name, w.relation, w.version, installed[name]})
		}
	}
	return wishes, nil
}

// allows reports whether a version is one of those that are wished for.
func (w wish) allows(ctx context.Context, c *module.Call, version string) (bool, error) {
	if w.relation != ">=" {
		return w.relation == "" || matches(w.version, version), nil
	}
	_, err := output(ctx, c, "dpkg", "--compare-versions", version, "ge", w.version)
	if exited(err, 1) {
		return false, nil
	}
	return err == nil, err
}

func (w wish) met(ctx context.Context, c *module.Call) (bool, error) {
	if !w.have.Installed() {
		return false, nil
	}
	return w.allows(ctx, c, w.have.Version)
}

// packages starts no program where dpkg's status says that all is well.
func (m *aptTask) packages(ctx context.Context, c *module.Call, r *aptResult) error {
	wishes, err := m.wishes(ctx, c)
	if err != nil {
		return err
	}
	var open []wish
	for _, w := range wishes {
		met, err := w.met(ctx, c)
		if err != nil {
			return err
		}
		if m.due(w, met) {
			open = append(open, w)
		}
	}
	if m.State == absent {
		return m.remove(ctx, c, r, open)
	}
	// First, so that autoremove in the same task spares them.
	if err := markManual(ctx, c, wishes); err != nil {
		return err
	}
	return m.install(ctx, c, r, open)
}

// due reports whether apt must be asked about a package.
func (m *aptTask) due(w wish, met bool) bool {
	switch {
	case m.State == absent:
		remains := !w.have.Installed() && w.have.State != "" && w.have.State != "not-installed"
		return met || remains && (m.Purge || w.have.Interrupted())
	case m.OnlyUpgrade && !w.have.Installed():
		return false
	}
	return !met || m.State == latest
}

func (m *aptTask) remove(ctx context.Context, c *module.Call, r *aptResult, open []wish) error {
	if len(open) == 0 {
		return nil
	}
	return m.aptGet(ctx, c, r, "remove", append([]string{"--"}, namesOf(open)...)...)
}

func namesOf(wishes []wish) []string {
	var names []string
	for _, w := range wishes {
		names = append(names, w.name)
	}
	return names
}

func (m *aptTask) install(ctx context.Context, c *module.Call, r *aptResult, open []wish) error {
	if len(open) == 0 {
		return nil
	}
	offers, err := apt.Offers(ctx, c.Host, namesOf(open)...)
	if err != nil {
		return err
	}
	var words []string
	for _, w := range open {
		word, err := m.word(ctx, c, w, offers)
		if err != nil {
			return err
		}
		words = flag(words, word != "", word)
	}
	if len(words) == 0 {
		return nil
	}
	// A name may be a virtual one, and the package that provides it is to stay as it is.
	keeps := m.State != latest && !slices.ContainsFunc(open, func(w wish) bool { return w.have.State != "" })
	return m.aptGet(ctx, c, r, "install", slices.Concat(flag(nil, keeps, "--no-upgrade"), []string{"--"}, words)...)
}

// word returns a package as apt-get takes it; "" for one that is the newest.
func (m *aptTask) word(ctx context.Context, c *module.Call, w wish, offers map[string]apt.Offer) (string, error) {
	offer, known := offers[w.name]
	if !known {
		alone, _, _ := strings.Cut(w.name, ":")
		offer, known = offers[alone]
	}
	switch {
	case !known: // apt-get would take the name for a regular expression
		return "", modules.Hint(fmt.Errorf("%s '%s' is available", "No package matching", w.name),
			"check the name, or fetch the package lists with update_cache: true")
	case w.relation == "=":
		return w.name + "=" + w.version, nil
	case m.Release != "":
		return w.name, nil
	}
	fits, err := w.allows(ctx, c, offer.Candidate)
	switch {
	case err != nil:
		return "", err
	case !fits:
		return "", fmt.Errorf("no available installation candidate for %s>=%s: apt offers %q",
			w.name, w.version, offer.Candidate)
	case w.have.Installed() && !offer.Upgradable():
		return "", nil
	}
	return w.name, nil
}

// markManual keeps autoremove from taking packages that came as dependencies and are now asked for.
func markManual(ctx context.Context, c *module.Call, wishes []wish) error {
	if c.Check || c.User.UID != 0 {
		return nil
	}
	states, err := readText(ctx, c.Host, "/var/lib/apt/extended_states")
	if err != nil {
		return err
	}
	var names []string
	for _, w := range wishes {
		_, rest, _ := strings.Cut(states, "Package: "+w.have.Name+"\n")
		entry, _, _ := strings.Cut(rest, "\n\n")
		names = flag(names, w.have.Installed() && strings.Contains(entry, "Auto-Installed: 1"), w.name)
	}
	if len(names) > 0 {
		_, err = output(ctx, c, append([]string{"apt-mark", "manual"}, names...)...)
	}
	return err
}

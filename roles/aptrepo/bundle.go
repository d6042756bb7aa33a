package aptrepo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// BundleSettings tells the controller which bundle the host installs from, and where a new one comes from.
func (r *Role) BundleSettings() modules.PackageSource {
	settings := modules.PackageSource{From: r.origin(), IsFromSet: r.Source != sourceBundle || r.From != "", URIs: r.URIs}
	switch r.Source {
	case sourceBundle:
		settings.Path = r.Path
	case Folder:
		settings.From = ""
	}
	return settings
}

// origin returns the source that offers the packages in the first place.
func (r *Role) origin() string {
	switch {
	case r.Source != sourceBundle:
		return r.Source
	case r.From != "":
		return r.From
	}
	return sourcePGDG
}

// BundleNeeds adds the small tools that several roles install when they first need them. With those in every bundle,
// turning on the firewall or adding a locale takes no new one.
func (r *Role) BundleNeeds(*runner.View) modules.PackageNeeds {
	return modules.PackageNeeds{Required: r.Packages, Optional: []string{"locales", "nftables"}}
}

func usesBundle(v *runner.View) bool { return runner.Section[*Role](v).Source == sourceBundle }

// ensureIndex gives the host the index of its bundle. It refuses a bundle that is damaged, or for another system.
func ensureIndex(ctx context.Context, t *runner.Target) error {
	c := bundle.From(ctx)
	if c == nil {
		return errors.New("the controller serves no bundle to this host")
	}
	return t.Ensure(ctx, modules.Func{Name: "index of the bundle", Find: func(ctx context.Context, r modules.Reader) (
		*modules.Change, error,
	) {
		isCurrent, err := hasIndex(ctx, r)
		if err != nil || isCurrent || c.Unwritten != nil {
			return nil, err
		}
		text, err := c.FetchIndex(ctx)
		if err != nil {
			return nil, runner.Refusing("%w", err)
		}
		index, err := bundle.ParseIndex(text)
		if err != nil {
			return nil, err
		}
		if t.Check {
			c.Unwritten = index
		}
		refresh, err := apt.Lists{}.Check(ctx, r)
		if err != nil || refresh == nil {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.VerbUpdate.Of("index of the bundle").Because(fmt.Sprintf("%d packages", len(index))),
			Summary: fmt.Sprintf("%d packages", len(index)), Brings: true, Apply: refresh.Apply,
		}, nil
	}})
}

// hasIndex reports whether apt's candidates are those of the run's bundle.
func hasIndex(ctx context.Context, r modules.Reader) (bool, error) {
	refresh, err := apt.Lists{}.Check(ctx, r)
	return err == nil && refresh == nil && bundle.From(ctx) != nil, err
}

// checkBundle refuses a host that could not install what it lacks. So a bad bundle ends a run before any host has
// installed anything.
func checkBundle(ctx context.Context, t *runner.Target) error {
	if err := ensureIndex(ctx, t); err != nil {
		return err
	}
	c := bundle.From(ctx)
	installed, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	var missing []string
	for _, needs := range c.Needs {
		missing = append(missing, slices.DeleteFunc(slices.Clone(needs.Required), func(spec string) bool {
			name, _, _ := strings.Cut(spec, "=")
			return installed[name].Installed()
		})...)
	}
	// apt resolves nothing while dpkg is interrupted. The installation repairs that first.
	if len(missing) == 0 || isInterrupted(installed) {
		return nil
	}
	const step = "the bundle fits this host"
	switch isCurrent, err := hasIndex(ctx, t); {
	case err != nil:
		return err
	case !isCurrent:
		t.Skip(ctx, step, "unknown until the host has its index")
		return nil
	}
	return t.Ensure(ctx, modules.Func{Name: step, Find: func(ctx context.Context, r modules.Reader) (
		*modules.Change, error,
	) {
		return nil, refuseMisfit(ctx, r, c, missing)
	}})
}

func isInterrupted(installed map[string]apt.Package) bool {
	for _, p := range installed {
		if p.Interrupted() {
			return true
		}
	}
	return false
}

func refuseMisfit(ctx context.Context, r modules.Reader, c *bundle.Client, missing []string) error {
	text, err := c.FetchIndex(ctx)
	if err != nil {
		return runner.Refusing("%w", err)
	}
	index, err := bundle.ParseIndex(text)
	if err != nil {
		return err
	}
	result, err := r.Query(ctx, modules.Command{
		Argv: append([]string{"apt-get", "--simulate", "install", "--no-install-recommends", "--"}, missing...),
		Env:  []string{"APT_CONFIG=" + bundle.HostConfig, "LC_ALL=C"},
	})
	if exit, isExit := errors.AsType[*modules.ExitError](err); isExit {
		return runner.Refusing("apt cannot install this host's packages from the bundle").
			Because("%s", explainUnmet(result, exit)).
			Next("%s", c.ExplainMisfit())
	}
	if err != nil {
		return err
	}
	if err := index.Select(bundle.ParseSimulation(string(result.Stdout))).CheckHostSpace(); err != nil {
		return runner.Refusing("%w", err).Next("free some space, or enlarge the disk")
	}
	return nil
}

// explainUnmet returns apt's unmet dependencies, which it prints to stdout, or else its error.
func explainUnmet(result *modules.Result, exit *modules.ExitError) string {
	text := exit.Stderr
	if result != nil {
		if _, unmet, found := strings.Cut(string(result.Stdout), "unmet dependencies:\n"); found {
			text = unmet
		}
	}
	return strings.Join(strings.Fields(quote.LastLines(text, 6)), " ")
}

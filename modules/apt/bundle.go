package apt

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/modules"

	"github.com/pgrun/pgrun/internal/packages/bundle"
)

// If the context has a bundle, the bundle's index takes the place of apt's sources and lists, and the controller that
// of the mirror.

// aptSourceEnv returns the environment that confines apt to the bundle, if there is one.
func aptSourceEnv(ctx context.Context) []string {
	if bundle.From(ctx) == nil {
		return nil
	}
	return []string{"APT_CONFIG=" + bundle.HostConfig}
}

// hasBundleIndex reports whether the host has the index of the run's bundle.
func hasBundleIndex(ctx context.Context, r modules.Reader, c *bundle.Client) (bool, error) {
	config, err := modules.ReadOptional(ctx, r, bundle.HostConfig, 0)
	if err != nil {
		return false, err
	}
	index, err := modules.ReadOptional(ctx, r, bundle.HostIndex, bundle.MaxIndex)
	return c.IsCurrent(config, index), err
}

func updateBundleIndex(ctx context.Context, h modules.Host, c *bundle.Client) error {
	index, err := c.FetchIndex(ctx)
	if err != nil {
		return err
	}
	if err := writeRoot(ctx, h, bundle.HostIndex, []byte(index), 0o644); err != nil {
		return err
	}
	return writeRoot(ctx, h, bundle.HostConfig, []byte(bundle.AptConfig), 0o644)
}

// predictOffers returns what apt will offer once it has the index: the highest version. Without it, --check and
// --max-outage would miss the restarts of every upgrade from a bundle.
func predictOffers(ctx context.Context, r modules.Reader, index bundle.Index, names []string) (map[string]Offer,
	error) {
	installed, err := InstalledPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	offers := map[string]Offer{}
	for _, name := range names {
		if p := installed[name]; p.Installed() {
			offers[name] = Offer{Installed: p.Version, Candidate: p.Version}
		}
	}
	for _, p := range index {
		offer := offers[p.Name]
		if !slices.Contains(names, p.Name) || offer.Candidate == p.Version {
			continue
		}
		_, err := r.Query(ctx, modules.Command{Argv: []string{"dpkg", "--compare-versions", p.Version, "gt",
			offer.Candidate}})
		if exit, isExit := errors.AsType[*modules.ExitError](err); isExit && exit.Code == 1 {
			continue
		}
		if err != nil {
			return nil, err
		}
		offers[p.Name] = Offer{Installed: offer.Installed, Candidate: p.Version}
	}
	return offers, nil
}

// fetchFromBundle puts the files that an apt-get command will install into apt's cache.
func fetchFromBundle(ctx context.Context, h modules.Host, c *bundle.Client, argv []string) error {
	result, err := h.Exec(ctx, modules.Command{
		Argv: slices.Insert(slices.Clone(argv), 2, "--simulate"), Env: append(aptSourceEnv(ctx), "LC_ALL=C"),
	})
	if err != nil {
		return modules.Hint(err, "%s", c.ExplainMisfit())
	}
	text, err := h.ReadFile(ctx, bundle.HostIndex, bundle.MaxIndex)
	if err != nil {
		return err
	}
	index, err := bundle.ParseIndex(string(text))
	if err != nil {
		return err
	}
	files := index.Select(bundle.ParseSimulation(string(result.Stdout)))
	return c.FetchFiles(ctx, bundle.AptCache, files, func(percent int64) {
		modules.Status(ctx, "%d %% received",
			percent)
	})
}

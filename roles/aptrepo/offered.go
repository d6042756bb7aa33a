package aptrepo

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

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

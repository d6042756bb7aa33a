package tuning

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// InstalledLibraries returns a value of shared_preload_libraries without the libraries that a major version lacks.
func InstalledLibraries(ctx context.Context, r modules.Reader, major int, value string) (string, error) {
	var installed []string
	for _, name := range Elements("shared_preload_libraries", value) {
		there, err := HasLibrary(ctx, r, major, name)
		if err != nil {
			return "", err
		}
		if there {
			installed = append(installed, `"`+name+`"`)
		}
	}
	return strings.Join(installed, ","), nil
}

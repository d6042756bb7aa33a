package aptrepo

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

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

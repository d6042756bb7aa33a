package pgbackrest

import (
	"context"
	"errors"
	"io/fs"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// place says where a repository is.
func (r *Role) place(p repository) string {
	switch {
	case p.host.Name != "":
		return r.Folder
	case p.s3:
		return r.S3.String()
	}
	return r.SharedFolder
}

// markPath is outside the repository: it is there when the repository's disk is not.
func (p repository) markPath() string { return p.dir + "/repository-" + p.name() }

// mark notes that the repository has been made.
func (p repository) mark(place string) modules.Module {
	return modules.File{Path: p.markPath(), Content: place + "\n", Attributes: modules.Root(0o644)}
}

// made reports whether the repository has been made in this place.
func (p repository) made(ctx context.Context, r modules.Reader, place string) (bool, error) {
	marked, err := r.ReadFile(ctx, p.markPath(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return string(marked) == place+"\n", err
}

// refuseGone refuses to make a repository anew where there has been one. Its disk may not be
// mounted: then all backups would seem lost, and new ones would fill the wrong disk.
func (p repository) refuseGone(ctx context.Context, r modules.Reader, place, host string) error {
	if made, err := p.made(ctx, r, place); err != nil || !made {
		return err
	}
	return runner.Refuse("%s has been made before, and now there is nothing in %s: see whether its disk is mounted. If the backups are gone for good, remove %s on %s, and run again",
		p, place, p.markPath(), host)
}

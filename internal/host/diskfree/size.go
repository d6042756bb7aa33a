package diskfree

import (
	"context"
	"path"

	"github.com/pgrun/pgrun/modules"
)

// FindExisting returns a directory, or its nearest ancestor that exists.
func FindExisting(ctx context.Context, r modules.Reader, dir string) string {
	for ; dir != "/"; dir = path.Dir(dir) {
		if _, err := r.Lstat(ctx, dir); err == nil {
			break
		}
	}
	return dir
}

// ReadSize returns the size of the file system that holds, or will hold, a directory.
func ReadSize(ctx context.Context, r modules.Reader, dir string) (int64, error) {
	df := Of(FindExisting(ctx, r, dir), Size)
	result, err := r.Query(ctx, modules.Command{Argv: df.Argv(), Recall: true})
	if err != nil {
		return 0, err
	}
	disks, err := df.Parse(string(result.Stdout))
	if err != nil {
		return 0, err
	}
	return disks[0].Size, nil
}

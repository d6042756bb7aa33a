package resize

import (
	"context"

	"github.com/pgrun/pgrun/modules"
)

// WithDaemonReload returns the module that writes a drop-in, and has systemd read it.
func WithDaemonReload(file modules.File) modules.Module {
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		write := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if err := write(ctx, h); err != nil {
				return err
			}
			return h.Job(ctx, "", "daemon-reload")
		}
		return change, err
	}}
}

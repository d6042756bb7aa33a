package reload

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// EnsureVerified implements service.Proof.
func (p Proof) EnsureVerified(ctx context.Context, t *runner.Target, title string, unit modules.Service,
	files ...modules.Module,
) error {
	return p.Guard(title, unit).Ensure(ctx, t, files...)
}

// ReloadVerified implements service.Proof.
func (p Proof) ReloadVerified(ctx context.Context, t *runner.Target, h modules.Host, title string, unit modules.Service,
) error {
	return p.Guard(title, unit).Reload(ctx, t, h)
}

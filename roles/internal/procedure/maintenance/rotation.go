package maintenance

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/expiredca"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// CheckRotatable refuses to replace the CA of an unhealthy cluster, unless that CA has expired: then the cluster cannot
// become healthy without the rotation.
func (w Work) CheckRotatable(ctx context.Context, t *runner.Target) error {
	if expiredca.IsIn(ctx, t.Reader, pki.AuthorityPath) {
		return nil
	}
	return w.AwaitHealthy(ctx, t)
}

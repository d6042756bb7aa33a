package maintenance

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/expiredca"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// CheckRotatable refuses to replace the CA of an unhealthy cluster, unless that CA has expired, or a server's
// certificate is rejected. Without the CA's key, the cluster then cannot become healthy before the rotation.
func (w Work) CheckRotatable(ctx context.Context, t *runner.Target) error {
	if expiredca.IsIn(ctx, t.Reader, pki.AuthorityPath) || reconnection.HasRejectedCertificate(ctx, t.Observer) {
		return nil
	}
	return w.AwaitHealthy(ctx, t)
}

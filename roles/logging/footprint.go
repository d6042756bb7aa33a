package logging

import (
	"context"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Footprints returns the log forwarder, unless the machine also works for other clusters.
func (*Role) Footprints(_ context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	f := runner.Footprint{Proof: unitPath, Stage: runner.StageMachine}
	if !o.Host.HasGuests() && len(o.Watch.Clusters) == 0 {
		f.Units, f.Files = []string{unit}, []string{configPath, caPath, unitPath}
	} else if len(c.Certificates) > 0 {
		f.Kept = append(pki.ListAuthorityFiles(), pki.CertificatePath(Name), pki.KeyPath(Name))
	}
	return []runner.Footprint{f}, nil
}

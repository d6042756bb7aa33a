package pki

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// ListAuthorityFiles returns what must stay on a host for a service that outlives the cluster and needs its CA. A CA
// without the record of pki.required would look like a cluster that was built without TLS.
func ListAuthorityFiles() []string { return []string{AuthorityPath, Folder(certDir).requiredRecord()} }

// Footprints returns the keys and certificates one by one, so that a service of other clusters can keep its own.
func (r *Role) Footprints(ctx context.Context, o *runner.Observer, _ runner.Claims) ([]runner.Footprint, error) {
	if !r.On() {
		return nil, nil
	}
	dir := FolderOf(o.View)
	// A damaged file proves nothing, and must not keep a cluster from being destroyed.
	if differ, known, _ := r.Replaced(ctx, o.View, o); differ && !known {
		return nil, runner.Refusing("%s may belong to another cluster", o.Host.Name).
			Because("%s there does not have the inventory's CA", dir.Authority()).
			Next("correct pki.ca_certificate, or the host's address, in the inventory").
			Next("or, if it is this cluster's host and the CA was lost, remove that file")
	}
	files, err := footprint.ListPrefixed(ctx, o, string(dir), "")
	return []runner.Footprint{{Files: files}}, err
}

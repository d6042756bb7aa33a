package apt

import (
	"context"
	"maps"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
)

// Check compares the wanted packages with dpkg's status file. It queries apt only if m.Latest or m.Fetch is set, or if
// other hosts have a missing package on hold.
func (m Packages) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := m.planChange(ctx, r)
	if err != nil || change == nil || !change.Brings || !m.Hold || m.Latest {
		return change, err
	}
	chosen, err := m.choosePeerVersions(ctx, r)
	if err != nil || len(chosen) == 0 {
		return change, err
	}
	maps.Copy(chosen, m.Versions)
	m.Versions = chosen
	return m.planChange(ctx, r)
}

// choosePeerVersions returns the peers' versions of the missing packages, where apt would choose others.
func (m Packages) choosePeerVersions(ctx context.Context, r modules.Reader) (map[string]string, error) {
	chosen, err := versions.ReadPeers(ctx, queries.FromContext(ctx)).Choose(ctx, r, m.Names...)
	if err != nil || len(chosen) == 0 {
		return nil, err
	}
	offers, err := Offers(ctx, r, m.Names...)
	maps.DeleteFunc(chosen, func(name, version string) bool {
		return offers[name].Installed != "" || offers[name].Candidate == version
	})
	return chosen, err
}

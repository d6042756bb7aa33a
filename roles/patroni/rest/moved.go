package rest

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/identity"
	"github.com/pgrun/pgrun/runner"
)

// RefuseMoved refuses a new port while members listen on the old one. A member
// takes a new port when it restarts, one after the other. Meanwhile clients behind a
// balancer would find some servers and not others, and for a while no leader. So it is
// with members that begin to speak TLS, or end it. Where no Patroni answers, there is no
// cluster to lose.
func RefuseMoved(ctx context.Context, r modules.Reader, v *runner.View) error {
	for _, p := range append([]runner.Peer{v.Host}, v.Group("postgres")...) {
		api := Of(p)
		api.Deadline = 2 * time.Second // for each, one after the other
		if c, err := api.Cluster(ctx, r); err == nil {
			return c.refuseMovedPort(v)
		}
		api.Address.Scheme = map[string]string{"http": "https", "https": "http"}[api.Address.Scheme]
		if _, err := api.Cluster(ctx, r); err == nil {
			return identity.Compare(identity.Identity{Rest: api.Address}, identity.Identity{Name: p.Name, Rest: Of(p).Address})
		}
	}
	return nil
}

func (c Cluster) refuseMovedPort(v *runner.View) error {
	for _, p := range v.Group("postgres") {
		known, ok := PublishedBy(p)
		m, _ := c.Member(p.Name)
		refusal := identity.Compare(identity.Identity{Port: m.Port}, identity.Identity{Name: p.Name, Port: known.PostgresPort})
		if ok && refusal != nil {
			return refusal
		}
	}
	return nil
}

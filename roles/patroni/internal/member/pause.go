package member

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// WhyNotPaused names a member of the snapshot whose HA loop has not paused. It returns "" if all have.
//
// The REST API cannot tell: it reports a pause as soon as etcd has it. A Patroni that is stopped before its next loop
// still stops PostgreSQL. The member's key has the state of the loop.
func (m Member) WhyNotPaused(ctx context.Context, r modules.Reader, v *runner.View, s rest.Snapshot) (string, error) {
	keys, err := m.Keys(ctx, r.Get, v)
	if err != nil {
		return "", err
	}
	for _, name := range SortedNames(s.Nodes) {
		if !keys[name].Pause {
			return name + " has not paused yet", nil
		}
	}
	return "", nil
}

// UntilPaused waits until every member has paused. It refuses if this host is no longer the primary.
func (m Member) UntilPaused(v *runner.View) modules.Until {
	paused := func(ctx context.Context, r modules.Reader) (string, error) {
		snapshot := rest.TakeSnapshot(ctx, r, v.Group("postgres"))
		for p := range v.Each("postgres") {
			if !snapshot.Nodes[p.Name].Pause {
				return p.Name + " has not paused yet", nil
			}
		}
		if !snapshot.Nodes[v.Host.Name].TakesWrites() {
			return "", runner.Refuse("%s is no longer the leader", v.Host.Name)
		}
		return m.WhyNotPaused(ctx, r, v, snapshot)
	}
	return modules.Until{Name: "every member has paused", Met: paused, Every: procedure.FastPoll}
}

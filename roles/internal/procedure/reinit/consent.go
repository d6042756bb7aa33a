package reinit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

func wasPrimary(c controldata.Control) bool {
	return !strings.HasSuffix(c.State, " recovery") || c.State == "in crash recovery"
}

// RequireConsent refuses to delete a member's data without consent, if it may hold commits that the leader lacks.
func RequireConsent(ctx context.Context, t *runner.Target) error {
	if t.Check || t.Given[runner.Consent().Name] != "" {
		return nil
	}
	paths := member.Paths(t.View)
	if has, err := storage.HoldsData(ctx, t, paths.Data); !has {
		return err
	}
	control, err := controldata.Read(ctx, t, paths.Bin, paths.Data)
	if err != nil && !control.IsDamaged {
		return err
	}
	why := explainOwnCommits(ctx, t.Observer, control)
	if why == "" {
		return nil
	}
	return runner.Refusing("%s may have commits that no other member has, so deleting its data needs your consent",
		t.Host.Name).Because("%s", why).
		Next("copy %s if you may need them, and run this again %s", paths.Data, advice.Consent(t.Cluster))
}

// explainOwnCommits returns why a member's history may differ from the leader's, or "".
func explainOwnCommits(ctx context.Context, o *runner.Observer, control controldata.Control) string {
	switch {
	case control.IsDamaged:
		return "its pg_control is damaged, so it is not known whether it last ran as the primary"
	case wasPrimary(control):
		return "it last ran as the primary"
	}
	// Patroni starts a former primary as a replica, and pg_control lags behind a running server.
	nodes := rest.TakeSnapshot(ctx, o, o.Group("postgres")).Nodes
	own := nodes[o.Host.Name]
	timeline := max(control.Timeline, control.MinRecoveryTimeline, own.Timeline)
	position := max(int64(control.MinRecovery), own.WAL.Replayed)
	for _, p := range o.Group("postgres") {
		if leader := nodes[p.Name]; !leader.HoldsLock() || leader.Timeline == timeline {
			continue
		}
		ends, _ := rest.Of(p).History(ctx, o) // without it, the member is not known to be only behind
		if !slices.ContainsFunc(ends, func(e rest.TimelineEnd) bool { return e.Timeline == timeline && position <= e.LSN }) {
			return fmt.Sprintf("its WAL on the timeline %d is not part of the leader's history", timeline)
		}
	}
	return ""
}

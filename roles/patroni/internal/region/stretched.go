package region

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// siteSurvey is what the members of a stretched cluster report, whether or not they can read etcd.
type siteSurvey struct {
	writer    runner.Peer // its Name is "" if no member accepts writes
	candidate string      // the member with the most WAL at the site that takes over
}

func surveySite(ctx context.Context, r modules.Reader, o *runner.Observer) (s siteSurvey) {
	members := o.Group("postgres")
	var maxWAL int64
	for _, reply := range rest.Ask(ctx, r, members) {
		p := members[o.Place("postgres", reply.Name)]
		position := max(reply.Node.WAL.Received, reply.Node.WAL.Replayed)
		switch {
		case !reply.Node.Up():
		case reply.Node.TakesWrites():
			s.writer = p
		case p.Site == o.Given["to"] && position > maxWAL && !rest.On(reply.Node.Tags["nofailover"]):
			s.candidate, maxWAL = p.Name, position
		}
	}
	return s
}

// checkSiteFailover is checkFailover for a single cluster that spans several sites.
func checkSiteFailover(ctx context.Context, t *runner.Target) error {
	s, to := surveySite(ctx, t, t.Observer), t.Given["to"]
	switch {
	case s.writer.Name != "" && s.writer.Site == to:
		return nil
	case s.writer.Name != "":
		return runner.Refusing("%s accepts writes, so no member at %s is promoted as a second primary", s.writer.Name, to).
			Next("if the sites can reach each other, run switchover.yml").
			Next("otherwise stop Patroni and etcd at the other sites, or power their hosts off, and run this again")
	case t.Host.Site != to:
		return nil
	case s.candidate == "":
		return runner.Refusing("no member at %s is running and eligible for promotion", to).Next("see `pgrun status`")
	case s.candidate != t.Host.Name:
		return nil
	}
	replay, err := readReplay(ctx, t, t.View)
	if err != nil {
		return err
	}
	t.Plan(0, "is promoted, and etcd is restarted with force-new-cluster at %s unless it has a quorum: %s", to,
		replay.describeLoss("the former leader"))
	return wouldChange(ctx, t)
}

// promoteAtSite promotes the best member. Patroni would not do so itself, because it cannot know whether that member
// has all commits.
func (g Region) promoteAtSite(ctx context.Context, t *runner.Target) error {
	if t.Check || t.Host.Site != t.Given["to"] {
		return nil
	}
	if s := surveySite(ctx, t, t.Observer); s.writer.Name != "" || s.candidate != t.Host.Name {
		return nil
	}
	promote := func(ctx context.Context, h modules.Host) error {
		return modules.Wait(ctx, h, modules.Until{Name: "Patroni promotes it", Deadline: t.Patience,
			Met: func(ctx context.Context, _ modules.Reader) (string, error) { return g.tryFailover(ctx, h, t) }})
	}
	if err := t.Ensure(ctx, procedure.Always("promotion", promote)); err != nil {
		return err
	}
	return awaitWriter(ctx, t, "the former leader")
}

// tryFailover deletes the lost members' keys from etcd and makes one failover attempt.
func (g Region) tryFailover(ctx context.Context, h modules.Host, t *runner.Target) (missing string, err error) {
	// Restarting etcd has renewed the keys' leases, so waiting for them to expire would take another ttl.
	etcd, prefix := api.Of(t.View, h.Send), g.Prefix(t.View)
	leader, _, err := etcd.Get(ctx, []byte(prefix+"leader"))
	if err != nil {
		return "", err
	}
	stale := []string{"leader"}
	for p := range t.Each("postgres") {
		if p.Site != t.Host.Site {
			stale = append(stale, "members/"+p.Name)
		} else if p.Name == string(leader.Value) {
			return "", nil
		}
	}
	if len(leader.Value) == 0 {
		stale = slices.Delete(stale, 0, 1)
	}
	for _, key := range stale {
		if err := etcd.Delete(ctx, []byte(prefix+key)); err != nil {
			return "", err
		}
	}
	if err := g.API(t.Host).SetPause(ctx, h, false); err != nil {
		return "", err
	}
	return "", g.API(t.Host).Failover(ctx, h, t.Host.Name)
}

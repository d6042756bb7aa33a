package region

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/runner"
)

// siteSurvey is what the members of a stretched cluster report, whether or not they can read etcd.
type siteSurvey struct {
	writer    runner.Peer // its Name is "" if no member accepts writes
	candidate string      // the member with the most WAL at the site that takes over
}

func surveySite(ctx context.Context, r modules.Reader, o *runner.Observer, to string) (s siteSurvey) {
	members := o.Group("postgres")
	var atSite rest.Answers
	for _, reply := range rest.Ask(ctx, r, members) {
		switch p := members[o.Place("postgres", reply.Name)]; {
		case reply.Node.Up() && reply.Node.TakesWrites():
			s.writer = p
		case p.Site == to:
			atSite = append(atSite, reply)
		}
	}
	s.candidate = chooseCandidate(atSite)
	return s
}

// chooseCandidate returns the first of the most advanced replicas that may be promoted, or "" if there is none.
func chooseCandidate(replicas rest.Answers) string {
	var best rest.Told
	for _, reply := range replicas {
		if reply.Node.Up() && !rest.On(reply.Node.Tags["nofailover"]) && isAhead(reply.Node, best.Node) {
			best = reply
		}
	}
	return best.Name
}

// isAhead compares the timelines first, if both are known: further WAL on an older one was abandoned in a failover.
func isAhead(a, b rest.Node) bool {
	if a.Timeline != 0 && b.Timeline != 0 && a.Timeline != b.Timeline {
		return a.Timeline > b.Timeline
	}
	return walPosition(a) > walPosition(b)
}

func walPosition(replica rest.Node) int64 { return max(replica.WAL.Received, replica.WAL.Replayed) }

// checkSiteFailover is checkFailover for a single cluster that spans several sites.
func checkSiteFailover(ctx context.Context, t *runner.Target, to string) error {
	s := surveySite(ctx, t, t.Observer, to)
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
		return runner.Refusing("no member at %s is running and eligible for promotion", to).
			Next("to find the cause, run `pgrun status`")
	case s.candidate != t.Host.Name:
		return nil
	}
	replay, err := standbykit.ReadReplay(ctx, t, t.View)
	if err != nil {
		return err
	}
	t.Plan(0, "is promoted, and etcd is restarted with force-new-cluster at %s unless it has a quorum: %s", to,
		describeLoss(replay, "the former leader"))
	return wouldChange(ctx, t)
}

// promoteAtSite promotes the best member. Patroni would not do so itself, because it cannot know whether that member
// has all commits.
func (g Region) promoteAtSite(ctx context.Context, t *runner.Target, to string) error {
	if t.Check || t.Host.Site != to {
		return nil
	}
	if s := surveySite(ctx, t, t.Observer, to); s.writer.Name != "" || s.candidate != t.Host.Name {
		return nil
	}
	try := func(ctx context.Context, h modules.Host) (string, error) { return g.tryFailover(ctx, h, t) }
	if err := t.Ensure(ctx, promotionStep(t.Patience, try)); err != nil {
		return err
	}
	return g.awaitWriter(ctx, t, "the former leader")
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
	return "", g.requestFailover(ctx, h, t.View)
}

// promotionStep repeats a failover attempt until it succeeds.
//
// Bounded: it ends when the member has the leader key, which it takes before it replays the rest.
func promotionStep(timeout time.Duration, try func(context.Context, modules.Host) (string, error)) modules.Module {
	label := modules.Verb("promote").Of("this member")
	return procedure.Step("promotion", label, func(ctx context.Context, h modules.Host) error {
		return modules.Wait(ctx, h, modules.Until{Name: "Patroni promotes it", Deadline: timeout,
			Met: func(ctx context.Context, _ modules.Reader) (string, error) { return try(ctx, h) }})
	})
}

// requestFailover makes Patroni promote this member, even if it is not a synchronous replica.
func (g Region) requestFailover(ctx context.Context, h modules.Host, v *runner.View) error {
	if err := slotgap.Record(ctx, h, v, g.Prefix(v), "the forced promotion of "+v.Host.Name); err != nil {
		return err
	}
	if err := g.API(v.Host).SetPause(ctx, h, false); err != nil {
		return err
	}
	return g.API(v.Host).Failover(ctx, h, v.Host.Name)
}

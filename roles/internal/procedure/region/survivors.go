package region

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
)

// lostLeader names the former leader in the description of a loss.
const lostLeader = "a lost leader"

// memberRule begins the pg_hba rule that site.yml writes for the address of each member.
const memberRule = "host replication " + pgusers.Replicator + " "

// survivorState is what a surviving member has found in the check of recover-quorum.yml.
type survivorState struct {
	unlisted []lostquorum.Member
	answers  rest.Answers
}

// recoveryActions returns Patroni's actions of recover-quorum.yml. They are a failover within one cluster, like that to
// a site, but to whichever hosts are left.
func (g Region) recoveryActions() []runner.Action {
	onSurvivor := func(do action) action {
		return func(ctx context.Context, t *runner.Target) error {
			if t.Check || g.Run.survivor == nil {
				return nil
			}
			return do(ctx, t)
		}
	}
	return []runner.Action{
		{Name: lostquorum.Check, Unanimous: true, Do: g.checkSurvivor},
		{Name: lostquorum.Plan, Unanimous: true, Alike: g.reportResponding, Do: g.planRecovery},
		{Name: lostquorum.Start, Unanimous: true, Do: onSurvivor(g.startSurvivor)},
		{Name: lostquorum.Promote, Unanimous: true, Takes: []runner.Variable{runner.Consent()},
			Do: onSurvivor(g.promoteSurvivor)},
		{Name: lostquorum.Serve, Do: onSurvivor(g.finishRecovery)},
		{Name: lostquorum.Close, Do: closeRecovery},
	}
}

// askSurvivors queries the members in the run. Unlike rest.Ask, it requests nothing that Patroni reads from etcd.
func askSurvivors(ctx context.Context, r modules.Reader, o *runner.Observer) (answers rest.Answers) {
	for _, p := range lostquorum.Reached(o, "postgres") {
		var node rest.Node
		err := rest.Insist(func() (err error) {
			node, err = rest.Of(p).Node(ctx, r)
			return err
		})
		if err == nil {
			answers = append(answers, rest.Told{Name: p.Name, Node: node})
		}
	}
	return answers
}

func isRunningLeader(reply rest.Told) bool { return reply.Node.Up() && reply.Node.HoldsLock() }

func (g Region) checkSurvivor(ctx context.Context, t *runner.Target) error {
	own, err := member.Configured(ctx, t)
	if err != nil {
		return err
	}
	unlisted := findUnlisted(t.View, own.PostgreSQL.HBA)
	if err := lostquorum.RefuseVisible(ctx, t.Observer, unlisted...); err != nil {
		return err
	}
	hasData, err := storage.HoldsData(ctx, t, member.Paths(t.View).Data)
	if err != nil {
		return err
	}
	if !hasData || t.Host.Parked {
		return nil
	}
	if err := lostquorum.RefuseWithoutEtcd(ctx, t.Observer); err != nil {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !conf.Runs(unit) && unit.UnitFileState != "enabled" { // as after fencing or remove-node.yml
		t.Warn("Patroni is stopped and disabled on %s, so that host is not considered for promotion", t.Host.Name)
		return nil
	}
	g.Run.survivor = &survivorState{unlisted: unlisted, answers: askSurvivors(ctx, t, t.Observer)}
	return nil
}

// findUnlisted returns the members that were taken out of the inventory since site.yml wrote the given pg_hba rules.
// etcd knows them too, but may not be readable.
func findUnlisted(v *runner.View, rules []string) (unlisted []lostquorum.Member) {
	for _, rule := range withPlainMemberRules(rules) {
		tail, isMember := strings.CutPrefix(rule, memberRule)
		address, _, _ := strings.Cut(tail, " ")
		network, _ := netip.ParsePrefix(address) // an invalid one is not a single address
		ip := network.Addr()
		isListed := slices.ContainsFunc(v.Group("postgres"), func(p runner.Peer) bool { return p.Address == ip })
		if isMember && network.IsSingleIP() && !ip.IsLoopback() && !isListed {
			unlisted = append(unlisted, lostquorum.Member{Name: "the database host", Address: ip,
				Ports: lostquorum.Ports(v, "postgres")})
		}
	}
	return unlisted
}

// withPlainMemberRules undoes cluster.hardening, with which members have hostssl rules as the hosts of a partner
// cluster do. Those have no rule for pgrun's test writes.
func withPlainMemberRules(rules []string) []string {
	plain := slices.Clone(rules)
	for i, rule := range rules {
		tail, isTLS := strings.CutPrefix(rule, "hostssl replication "+pgusers.Replicator+" ")
		if isTLS && slices.Contains(rules, "hostssl postgres "+pgusers.Probe+" "+tail) {
			plain[i] = memberRule + tail
		}
	}
	return plain
}

// reportResponding lets the controller refuse survivors that cannot compare their WAL positions.
func (g Region) reportResponding(context.Context, *runner.Observer) (map[string]string, error) {
	if g.Run.survivor == nil {
		return nil, nil
	}
	var names []string
	for _, reply := range g.Run.survivor.answers {
		names = append(names, reply.Name)
	}
	return map[string]string{"the members that respond (the survivors must reach each other)": fmt.Sprint(names)}, nil
}

// planRecovery reports what may be lost, before the first change.
func (g Region) planRecovery(ctx context.Context, t *runner.Target) error {
	if g.Run.survivor == nil {
		return nil
	}
	answers := g.Run.survivor.answers
	if leader, has := answers.Find(isRunningLeader); has {
		if leader.Name == t.Host.Name {
			t.Plan(0, "stays the leader, so this run loses no commit")
		}
		return nil
	}
	_, isUp := answers.Find(func(reply rest.Told) bool { return reply.Name == t.Host.Name && reply.Node.Up() })
	var text string
	switch candidate := chooseCandidate(answers); {
	case !isUp:
		text = "PostgreSQL does not run, so its WAL position is known only once etcd has a quorum: commits that no " +
			"survivor has received may be lost"
	case candidate == "":
		text = "cannot be promoted, because it has the tag nofailover or is a delayed replica"
	case candidate == t.Host.Name:
		replay, err := standbykit.ReadReplay(ctx, t, t.View)
		if err != nil {
			return err
		}
		text = "is promoted: " + describeLoss(replay, lostLeader)
	default:
		return nil
	}
	t.Plan(0, "%s", text)
	return t.Ensure(ctx, modules.Always("plan", modules.Change{Summary: text,
		Label: modules.Verb("plan").Of("this member's recovery").Because(text),
		Apply: func(context.Context, modules.Host) error { return nil }}))
}

// startSurvivor makes the member report its final WAL position. After a reboot, Patroni has waited for etcd.
//
// Bounded: the resume is one request to Patroni. The other waits are the kit's.
func (g Region) startSurvivor(ctx context.Context, t *runner.Target) error {
	open, err := journalkey.Read(ctx, lostquorum.Etcd(t.Observer, t.Get), t.View)
	if err != nil {
		return err
	}
	upgrade := upgradestate.Procedure()
	if open != nil && !importstate.IsOpen(open) &&
		(open.Procedure != upgrade.Name || upgrade.Refusal(t.View, *open) != nil) {
		g.Run.survivor = nil
		t.Warn("no member is promoted, because %s: see `pgrun status`", open.What)
		return nil
	}
	if slices.ContainsFunc(askSurvivors(ctx, t, t.Observer), isRunningLeader) {
		return nil
	}
	if err := t.Ensure(ctx, modules.Service{Name: conf.Unit}); err != nil {
		return err
	}
	var side rest.Side
	err = t.Ensure(ctx, g.reachedKit(t).UntilMember("Patroni reads etcd",
		func(ctx context.Context, r modules.Reader) (_ string, err error) {
			side, err = rest.Of(t.Host).Side(ctx, r)
			return "", err
		}))
	if err != nil {
		return err
	}
	if err := RefuseSecondPrimary(ctx, t, side); err != nil {
		return err
	}
	if err := AwaitFencing(ctx, t, side); err != nil {
		return err
	}
	var steps []modules.Module
	if side.Pause { // a paused Patroni does not start PostgreSQL
		steps = append(steps, procedure.Do("resume Patroni", func(ctx context.Context, h modules.Host) error {
			return modules.Wait(ctx, h, modules.Until{Name: "Patroni is resumed", Deadline: t.Patience,
				Met: func(ctx context.Context, _ modules.Reader) (string, error) {
					return "", g.API(t.Host).SetPause(ctx, h, false) // other members send the same patch
				}})
		}))
	}
	return t.Ensure(ctx, append(steps, g.untilReplayed(t))...)
}

// untilReplayed waits until this member's WAL position stands still, or until Patroni has elected a leader by itself.
func (g Region) untilReplayed(t *runner.Target) modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		before, err := rest.Of(t.Host).Node(ctx, r)
		if err != nil {
			return "", err
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return "", err
		}
		for _, reply := range askSurvivors(ctx, r, t.Observer) {
			isStill := reply.Name == t.Host.Name && reply.Node.Up() && walPosition(reply.Node) == walPosition(before)
			if isStill || isRunningLeader(reply) {
				return "", nil
			}
		}
		return "PostgreSQL is not running yet, or is replaying its WAL", nil
	}
	return g.reachedKit(t).UntilCluster("the WAL position is known", met)
}

// readSurvivingLeader returns the holder of the leader key, or "" unless it takes part in the run.
func (g Region) readSurvivingLeader(ctx context.Context, r modules.Reader, o *runner.Observer) (string, error) {
	key, _, err := lostquorum.Etcd(o, r.Get).Get(ctx, []byte(g.Prefix(o.View)+"leader"))
	if err != nil {
		return "", err
	}
	holder, _ := askSurvivors(ctx, r, o).Find(func(reply rest.Told) bool { return reply.Name == string(key.Value) })
	return holder.Name, nil
}

// expiryTimeout is how long to wait for something that follows the expiry of the lost members' keys.
func (g Region) expiryTimeout(t *runner.Target) time.Duration {
	return t.Patience + time.Duration(g.Timing.TTL)*time.Second
}

// promoteSurvivor requests a failover to this member if it has the most WAL. It lets the leader key expire rather than
// deleting it: etcd may have had its quorum all along, with a leader that only this host cannot see.
func (g Region) promoteSurvivor(ctx context.Context, t *runner.Target) error {
	holder, err := g.readSurvivingLeader(ctx, t, t.Observer)
	if err != nil {
		return err
	}
	answers := askSurvivors(ctx, t, t.Observer)
	candidate := chooseCandidate(answers)
	switch {
	case holder != "", slices.ContainsFunc(answers, isRunningLeader): // Patroni promotes the holder by itself
		return nil
	case candidate == "":
		return runner.Refusing("etcd has a quorum, but no surviving member is eligible for promotion").
			Next("in the inventory, remove the lost hosts, and a survivor's tag nofailover or its delay").
			Next("to configure that member, even though the run then finds no leader, run `pgrun site.yml`").
			Next("run %s", lostquorum.Command(t.View))
	case candidate != t.Host.Name:
		return nil
	}
	if err := lostquorum.RefuseVisible(ctx, t.Observer, g.Run.survivor.unlisted...); err != nil {
		return err
	}
	return t.Ensure(ctx, promotionStep(g.expiryTimeout(t), func(ctx context.Context, h modules.Host) (string, error) {
		leader, err := g.readSurvivingLeader(ctx, h, t.Observer)
		if err != nil {
			return "", err
		}
		if leader != "" {
			return "", nil
		}
		return "", g.requestFailover(ctx, h, t.View)
	}))
}

// finishRecovery waits for the leader, which then makes sure that commits succeed, and reports the loss.
func (g Region) finishRecovery(ctx context.Context, t *runner.Target) error {
	var leader string
	err := t.Ensure(ctx, g.reachedKit(t).UntilCluster("a survivor is the leader",
		func(ctx context.Context, r modules.Reader) (_ string, err error) {
			if leader, err = g.readSurvivingLeader(ctx, r, t.Observer); err != nil {
				return "", err
			}
			if running, has := askSurvivors(ctx, r, t.Observer).Find(isRunningLeader); !has || running.Name != leader {
				return "no survivor runs with the leader lock yet", nil
			}
			return "", nil
		}))
	if err != nil {
		return err
	}
	if leader != t.Host.Name {
		return nil
	}
	if err := g.reportRecovery(ctx, t); err != nil {
		return err
	}
	if err := g.relaxStrictMode(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, g.untilKeysExpired(t), untilCommitsSucceed(t))
}

// closeRecovery looks for a member that may not replicate from this host yet.
func closeRecovery(ctx context.Context, t *runner.Target) error {
	own, err := member.Configured(ctx, t)
	if err != nil {
		return err
	}
	for _, p := range lostquorum.Reached(t.Observer, "postgres") {
		admits := func(rule string) bool { return strings.HasPrefix(rule, memberRule+logins.HostPrefix(p)+" ") }
		if !slices.ContainsFunc(withPlainMemberRules(own.PostgreSQL.HBA), admits) {
			t.EndRun()
		}
	}
	return nil
}

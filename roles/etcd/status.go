package etcd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// electionTime is how long members may take to agree on a leader again.
const electionTime = 20 * time.Second

// observeQuorum tells the diagnosis whether this member counts for the quorum. The leader adds who else does.
func (r *Role) observeQuorum(ctx context.Context, o *runner.Observer) (status runner.Status) {
	m := newMember(r, o.View)
	etcd := m.localClient(o.Get)
	etcd.Deadline = api.ShortDeadline
	s, _ := etcd.Status(ctx) // a member that does not respond has no leader
	seen := observed.Etcd{InQuorum: s.Leader != 0, IsFull: s.IsFull()}
	if s.Leads() {
		_, listed, _ := etcd.Members(ctx) // without a list, the inventory counts
		seen.Voters = m.describeVoters(listed)
	}
	record.Add(&status, seen)
	return status
}

func (m *member) describeVoters(listed []api.Member) (voters []observed.Voter) {
	for _, l := range listed {
		voter := observed.Voter{HasStarted: l.Started()}
		if i := slices.IndexFunc(m.members, func(known founding.Member) bool { return l.At(known.Peer) }); i >= 0 {
			voter.Host = m.members[i].Name
		}
		if !l.Learner {
			voters = append(voters, voter)
		}
	}
	return voters
}

// findCauses returns why a running member does not work.
func (m *member) findCauses(ctx context.Context, o *runner.Observer, unhealthy error) ([]runner.Finding, error) {
	etcd := m.localClient(o.Get)
	etcd.Deadline = api.ShortDeadline
	s, silent := etcd.Status(ctx)
	findings := m.quotaFindings(s)
	if unhealthy == nil || s.IsFull() {
		return findings, nil
	}
	if silent != nil {
		if damage := m.findDamage(ctx, o); len(damage) > 0 {
			return damage, silent
		}
		if m.hangs(ctx, o) {
			f := runner.Finding{Code: fault.ServiceHangs, Layer: runner.LayerEtcd, Kind: runner.FaultDown, Settles: electionTime}
			return []runner.Finding{f.Cure("etcd runs, but does not respond",
				advice.Say("if this lasts, ").RunOn(m.me.Name, "sudo systemctl restart --no-block etcd")).
				Explain("The process may hang, or its disk may have stalled.")}, silent
		}
		if wrong := m.refuseWrongData(ctx, o); runner.IsRefused(wrong) && m.clusterClient(o.Get).Health(ctx) == nil {
			f := runner.Finding{Code: fault.EtcdWrongData, Layer: runner.LayerEtcd, Kind: runner.FaultCause}
			return []runner.Finding{observe.FromError(f, wrong)}, silent
		}
	}
	others := founding.Gather(ctx, o.Get, o.Cluster, m.otherMembers())
	var targets []reach.Target
	for _, p := range o.Group(Name) {
		targets = append(targets, reach.PortsOf(o.View, Name, len(others[p.Name].Listed) > 0, p)...)
	}
	findings = append(findings, reach.Probe(ctx, o, targets...)...)
	if s.Leader == 0 {
		findings = append(findings, m.explainNoLeader(ctx, o, others, isSlow(ctx, o, silent))...)
	}
	return findings, silent
}

// findRemoval explains a member that remove-node.yml has stopped, and that site.yml would refuse to start.
func (m *member) findRemoval(ctx context.Context, o *runner.Observer) []runner.Finding {
	if u, _ := o.Unit(ctx, unit); u == nil || u.UnitFileState != "disabled" {
		return nil
	}
	wrong := m.refuseWrongData(ctx, o)
	if !runner.IsRefused(wrong) {
		return nil
	}
	f := runner.Finding{Code: fault.EtcdWrongData, Layer: runner.LayerEtcd, Kind: runner.FaultCause}
	return []runner.Finding{observe.FromError(f, wrong)}
}

// isSlow reports whether a request has timed out at a member that has joined its cluster since its start.
func isSlow(ctx context.Context, o *runner.Observer, failure error) bool {
	_, timedOut := errors.AsType[*neterr.NoAnswerError](failure)
	u, _ := o.Unit(ctx, unit)
	return timedOut && u != nil && u.ActiveState == "active"
}

// hangs reports whether a member that has started ignores a request which needs no quorum.
func (m *member) hangs(ctx context.Context, o *runner.Observer) bool {
	if u, _ := o.Unit(ctx, unit); u == nil || u.ActiveState != "active" {
		return false
	}
	_, err := o.Get(ctx, modules.Request{
		URL: m.me.Client.URL("/version"), Deadline: api.ShortDeadline, TLS: pki.TLS(m.me.Client),
	})
	_, timedOut := errors.AsType[*neterr.NoAnswerError](err)
	return timedOut
}

// explainNoLeader returns why this member has no leader: it is cut off from a quorum, or there is none.
func (m *member) explainNoLeader(
	ctx context.Context, o *runner.Observer, others map[string]founding.Evidence, isSlow bool,
) []runner.Finding {
	var states, silent []string
	for _, other := range m.otherMembers() {
		e := others[other.Name]
		if e.Condition == founding.Healthy {
			if isSlow { // it may well have a leader, and nothing speaks against its data
				return nil
			}
			f := runner.Finding{Code: fault.EtcdOutsideQuorum, Layer: runner.LayerEtcd, Settles: electionTime}
			cure := advice.Say("if its data is an old copy (a disk restored from an image), stop etcd and move " + m.data +
				" away; then, to add the member again, ").Run("site.yml")
			return []runner.Finding{f.Cure("etcd on "+m.me.Name+" is not part of the quorum that the other members have", cure).
				Explain("%s", journald.Quote(ctx, o, unit, journald.Recently()))}
		}
		if states = append(states, other.Name+" "+e.String()); len(e.Listed) == 0 {
			silent = append(silent, other.Name)
		}
	}
	if len(states) == 0 {
		states = []string{"The inventory has no other member"}
	}
	lost := slices.DeleteFunc(slices.Clone(silent), func(name string) bool { return !slices.Contains(o.Failed, name) })
	f := runner.Finding{
		Code:  fault.EtcdNoQuorum,
		Layer: runner.LayerEtcd, Broken: true, Certain: 2*len(lost) >= len(m.members), Settles: electionTime, Hosts: silent,
	}
	cure := advice.Say("start the missing members, then ").Run("site.yml")
	// Hosts that the controller still reaches may have a quorum without this member.
	if f.Certain {
		f.Kind = runner.FaultCause
		cure = advice.Say("start the missing hosts, then ").Run("site.yml").
			Say("; or, if they are lost for good, ").Run("recover-quorum.yml")
	}
	return []runner.Finding{f.Cure("etcd has no quorum", cure).Explain("%s.", strings.Join(states, ". "))}
}

package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	clusterrole "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// quotaBytes returns the size limit of the database.
func (m *member) quotaBytes() int64 { return int64(m.QuotaMB) << 20 }

// hasRoom reports whether a database is well below a quota.
func hasRoom(size, quota int64) bool { return size <= quota/5*4 }

// suggestQuotaMB doubles the quota until there is room. So members whose sizes differ a little give the same advice.
func (m *member) suggestQuotaMB(size int64) int64 {
	quota := 2 * max(int64(m.QuotaMB), 1)
	for size>>20 > quota/5*4 {
		quota *= 2
	}
	return quota
}

// quotaFindings reports a database that has reached its quota or is close to it.
func (m *member) quotaFindings(s api.Status) []runner.Finding {
	cure := advice.Say(fmt.Sprintf("raise etcd.quota_mb to %d, then ", m.suggestQuotaMB(s.Size))).Run("site.yml").
		Say("; or delete the keys that fill etcd, compact and defragment etcd, and ").Run("site.yml").
		Say("; to list the keys, ").RunOn(m.me.Name, "sudo "+api.Ctl(m.me.Client)+" get --prefix --keys-only /")
	const text, detail = "etcd is full (alarm NOSPACE)", "It rejects writes, so no replica could take over."
	full := runner.Finding{Code: fault.EtcdFull, Layer: runner.LayerEtcd, Kind: runner.FaultCause, Broken: true}
	switch room := hasRoom(s.Size, m.quotaBytes()); {
	case s.IsFull() && room:
		cure = advice.Say("to apply etcd.quota_mb and disarm the alarm, ").Run("site.yml")
		return []runner.Finding{full.Cure(text, cure).Explain(detail)}
	case s.IsFull():
		full.Certain = true
		return []runner.Finding{full.Cure(text, cure).Explain(detail)}
	case !room:
		what := fmt.Sprintf("etcd has used %d %% of its quota (etcd.quota_mb)", s.Size*100/m.quotaBytes())
		f := runner.Finding{Code: fault.EtcdNearlyFull}
		return []runner.Finding{f.Cure(what, cure).Explain("Once etcd is full, it rejects writes.")}
	}
	return nil
}

// relieveFullDatabase applies a raised quota to an etcd that is full, and disarms the alarm.
//
// The action "restart" cannot do that: the maintenance lock is a key, and a full etcd stores none. So the members go in
// the order of their names. Each one restarts only after those before it are back with room, and so have finished.
func (m *member) relieveFullDatabase(ctx context.Context, t *runner.Target, s api.Status) error {
	if !s.IsFull() {
		return nil
	}
	if !hasRoom(s.Size, m.quotaBytes()) {
		return m.quotaFindings(s)[0].Refuse()
	}
	running, err := m.localClient(t.Get).Quota(ctx)
	if err != nil {
		return err
	}
	if !hasRoom(s.Size, running) {
		if err := m.restartWithQuota(ctx, t); err != nil {
			return err
		}
	}
	everyMember := func(string) bool { return true }
	return t.Ensure(ctx, m.untilRoom(t, "all members have room", everyMember),
		modules.Always("etcd's alarm NOSPACE", modules.Change{
			Label:   modules.Verb("disarm").Of("etcd's alarm NOSPACE"),
			Summary: "disarmed", Apply: m.disarmNoSpace,
		}))
}

func (m *member) restartWithQuota(ctx context.Context, t *runner.Target) error {
	const why = "it is full, and etcd.quota_mb was raised"
	if t.NoRestart {
		return runner.Refusing("etcd needs a restart").Because(why).Next("without --no-restart, run `pgrun site.yml`")
	}
	if runner.Section[*clusterrole.Role](t.View).PostponesRestarts() {
		return runner.Refusing("etcd needs a restart").Because("%s, but cluster.restarts postpones the restart", why).
			Next("run `pgrun site.yml -t etcd -e '{cluster: {restarts: allow}}'`")
	}
	t.Plan(0, "etcd restarts: %s", why)
	isEarlier := func(name string) bool { return name < m.me.Name }
	if err := t.Ensure(ctx, m.untilRoom(t, "the members before this one have room", isEarlier)); err != nil {
		return err
	}
	return m.restartMember(ctx, t, modules.Restart{Service: m.serviceSpec().Running(), Why: why})
}

// untilRoom waits until all members are healthy, and the selected ones run with a quota that leaves them room.
//
// Bounded: etcd holds a few keys, whatever the size of the database.
func (m *member) untilRoom(t *runner.Target, step string, selected func(name string) bool) modules.Until {
	return modules.Until{Name: step, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		// In this order: a member that has room does not restart after it was seen healthy.
		full, err := m.listFullMembers(ctx, r, selected)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(t.Unreached(t.Group(Name)), func(name string) bool { return slices.Contains(full, name) }) {
			return "", runner.Refusing("etcd is still full on %s", strings.Join(full, ", ")).
				Next("with all etcd hosts included, run `pgrun site.yml`")
		}
		if len(full) > 0 {
			return "etcd is still full on " + strings.Join(full, ", "), nil
		}
		c, err := m.inspectCluster(ctx, r.Get)
		if err != nil {
			return "", err
		}
		if healthy, all := len(c.healthyVoters()), len(c.voters()); healthy < all {
			return fmt.Sprintf("only %d of %d etcd members are healthy", healthy, all), nil
		}
		return "", nil
	}}
}

func (m *member) listFullMembers(ctx context.Context, r modules.Reader, selected func(string) bool) ([]string, error) {
	var full []string
	for _, other := range m.members {
		if !selected(other.Name) {
			continue
		}
		etcd := api.New(r.Get, other.Client)
		s, err := etcd.Status(ctx)
		if err != nil {
			return nil, err
		}
		quota, err := etcd.Quota(ctx)
		if err != nil {
			return nil, err
		}
		if !hasRoom(s.Size, quota) {
			full = append(full, other.Name)
		}
	}
	return full, nil
}

func (m *member) disarmNoSpace(ctx context.Context, h modules.Host) error {
	etcd := m.localClient(h.Send)
	_, listed, err := etcd.Members(ctx)
	if err != nil {
		return err
	}
	for _, l := range listed {
		if err := etcd.DisarmNoSpace(ctx, l.ID); err != nil {
			return fmt.Errorf("cannot disarm the alarm of %s: %w", nameOf(l), err)
		}
	}
	return nil
}

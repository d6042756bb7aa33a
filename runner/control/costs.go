package control

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// clusterChanges is what a run would change in the inventory of one cluster.
type clusterChanges struct {
	cluster string
	keys    []runner.KeyChange
	// isPartial is set if a host has no usable revision, so that keys may have changed that are not listed.
	isPartial bool
}

// selectKeys returns the keys that have changed for a host, as far as they fit into a frame.
func (c clusterChanges) selectKeys(host string) (keys []runner.KeyChange) {
	room := wire.MaxFrame / 2
	for _, key := range c.keys {
		if len(key.Hosts) > 0 && !slices.Contains(key.Hosts, host) {
			continue
		}
		key.Hosts = nil
		if encoded, _ := json.Marshal(key); len(encoded) < room { // strings and numbers always encode
			keys, room = append(keys, key), room-len(encoded)
		}
	}
	return keys
}

// estimateCosts asks the roles what applying the inventory would cost.
func (r *run) estimateCosts(ctx context.Context, changes clusterChanges) []runner.Cost {
	links := r.activeLinks(r.plan.listApplyingHosts(changes.cluster))
	items := make([][]costrule.Item, len(links))
	r.forEach(links, func(l *link) {
		request := wire.Request{Turn: &wire.Action{Costs: &cost.Query{Changes: changes.selectKeys(l.host)}}}
		reply, _ := l.call(ctx, r.withClusterState(l.host, request)) // the first play reports a lost host
		i := slices.Index(links, l)
		for _, item := range valueOrZero(reply.Done).Costs {
			item.Host, item.Key, item.Text = l.host, quote.Printable(item.Key), quote.Printable(item.Text)
			if item.Kind == runner.CostRestart && r.isPostponed(playPart{restarts: true}, []string{l.host}) {
				item.Text += " (postponed)"
			}
			items[i] = append(items[i], item)
		}
	})
	return cost.Merge(slices.Concat(items...))
}

// listApplyingHosts returns the hosts of a cluster to which the run applies a role.
func (p *Plan) listApplyingHosts(cluster string) []string {
	return slices.DeleteFunc(slices.Clone(p.Hosts), func(host string) bool {
		return p.Cluster(host) != cluster || len(p.applies[host]) == 0
	})
}

// costPrefix precedes the key in a plan or a warning about its cost.
const costPrefix = "changing "

// admitCosts warns of costs, asks the operator, or stops the run. It is called after they were shown.
func (r *run) admitCosts(_ context.Context, cluster string, costs []runner.Cost) {
	hosts := r.plan.listApplyingHosts(cluster)
	if r.isStopped() || len(hosts) == 0 {
		return
	}
	losesBackups := slices.ContainsFunc(costs, func(c runner.Cost) bool { return c.Kind == runner.CostBackups })
	if losesBackups && !r.confirmBackupLoss(cluster) {
		r.refuseBackupLoss(cluster, hosts[0])
		return
	}
	for _, c := range costs {
		role, _, _ := strings.Cut(c.Key, ".")
		i := slices.IndexFunc(hosts, func(host string) bool { return slices.Contains(r.plan.applies[host], role) })
		e := runner.Event{Host: hosts[max(i, 0)], Role: role, Why: costPrefix + c.Key + ": " + c.Text}
		switch {
		case r.options.Check && c.Outage == runner.EndlessOutage:
			e.Event, e.Endless = runner.EventPlan, true
		case r.options.Check && c.Outage > 0:
			e.Event, e.MS = runner.EventPlan, c.Outage.Milliseconds()
		case !r.options.Check && (c.Kind == runner.CostBackups || c.Outage > 0):
			e.Event = runner.EventWarning
		default:
			continue
		}
		r.emitEvent(e)
	}
}

// confirmBackupLoss reports whether the run may go on. A host that configures itself may, since it keeps its retention.
func (r *run) confirmBackupLoss(cluster string) bool {
	agreed := strings.Split(strings.ReplaceAll(r.plan.given[runner.Consent().Name], " ", ""), ",")
	switch o := r.options; {
	case o.Check || o.Unattended || slices.Contains(agreed, cluster):
		return true
	case o.ReadAnswer == nil:
		return o.Local
	}
	typed, err := r.options.ReadAnswer(r.connecting, true, func() {
		r.emitEvent(runner.Event{
			Event: runner.EventNote, Why: cluster + " would lose backups. To continue, type the name of the cluster:",
		})
	})
	if err != nil {
		return false
	}
	return strings.TrimSpace(typed) == cluster
}

func (r *run) refuseBackupLoss(cluster, host string) {
	defer r.stop()
	if r.connecting.Err() != nil { // interrupted at the prompt
		return
	}
	refusal := runner.Refusing("the loss of backups was not confirmed").
		Because("that needs your consent, so nothing was changed").
		Next("to keep the backups, undo the change in the inventory").
		Next("or run this again %s", advice.Consent(cluster))
	r.dropHost(host, "", refusal)
	r.diagnosed.explainsFailure = true
}

// collectCostConsent accepts -e consent for any playbook that applies roles, since any such run may lose backups.
func (p *Plan) collectCostConsent() {
	consent := runner.OptionalConsent()
	isConsent := func(v runner.Variable) bool { return v.Name == consent.Name }
	if o := p.options; slices.ContainsFunc(o.Playbook.Plays, appliesRoles) &&
		!slices.ContainsFunc(playbookinfo.Variables(o.Playbook, o.Registry), isConsent) {
		p.collectVariable(consent)
	}
}

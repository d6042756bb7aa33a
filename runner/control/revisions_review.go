package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// review compares the inventory of one cluster with what its hosts remember.
type review struct {
	clusterChanges
	hosts     []*reviewedHost
	inventory revision.Inventory
	checkout  *revision.Checkout
	latest    revision.Origin // the newest revision that any host knows
	log       revision.Log    // read only if there is something to record
	// current is this run's revision. It is recorded if isNew is set.
	current        revision.Revision
	isNew, isBegun bool
}

type reviewedHost struct {
	revision.Comparison
	name, release, damage string
	// lacksLog is set if the host needs the revisions of the others.
	lacksLog, hasFailedWrite bool
}

// reviewChanges shows which keys have changed and what that costs. It stops a run that would undo newer work.
func (r *run) reviewChanges(ctx context.Context) (reviews []*review) {
	if r.isStopped() {
		return nil
	}
	var hosts []string
	for _, l := range r.activeLinks(r.plan.Hosts) {
		if l.applied != nil {
			hosts = append(hosts, l.host)
		}
	}
	if len(hosts) == 0 {
		r.warnOfNewerRelease()
		return nil
	}
	lister, digests, byCluster := r.plan.newKeyLister(ctx, hosts), &revision.Digests{}, r.byCluster(hosts)
	checkout, costs := revision.OpenCheckout(lister.Directory), map[*review][]runner.Cost{}
	for _, cluster := range r.plan.clustersOf(hosts) {
		v := &review{inventory: lister.Inventory, checkout: checkout}
		v.cluster, reviews = cluster, append(reviews, v)
		for _, l := range r.activeLinks(byCluster[cluster]) {
			v.addHost(l, lister.listKeys(l.host), digests)
		}
		r.compareWithRecords(ctx, v)
		// Undoing drift has costs too. A check, and so --max-outage, has the time to look for them.
		if len(v.keys) > 0 || v.isPartial || r.options.Check {
			costs[v] = r.estimateCosts(ctx, v.clusterChanges)
		}
		if r.isStopped() { // the estimates were cut short
			return nil
		}
		r.showChanges(v, costs[v])
	}
	r.refuseOlderRun(reviews)
	for _, v := range reviews {
		if len(costs[v]) > 0 && !r.isStopped() {
			r.admitCosts(ctx, v.cluster, costs[v])
		}
	}
	return reviews
}

func (v *review) addHost(l *link, keys revision.Keys, digests *revision.Digests) {
	var stored revision.Record
	if err := json.Unmarshal(l.applied, &stored); err != nil {
		stored = revision.Record{Damage: err.Error()}
	}
	v.hosts = append(v.hosts, &reviewedHost{
		Comparison: revision.Comparison{State: stored.State, Keys: keys, Digests: digests},
		name:       l.host, release: l.release, damage: stored.Damage,
	})
	if stored.State.Latest.Compare(v.latest) > 0 {
		v.latest = stored.State.Latest
	}
}

func (v *review) listHosts(isWanted func(*reviewedHost) bool) (names []string) {
	for _, h := range v.hosts {
		if isWanted(h) {
			names = append(names, h.name)
		}
	}
	return names
}

// compareWithRecords finds the changed keys, and whether the run makes a revision.
func (r *run) compareWithRecords(ctx context.Context, v *review) {
	salt := rand.Text()
	for _, h := range v.hosts { // with one salt, a secret costs one digest for the whole cluster
		salt = cmp.Or(h.State.Salt, salt)
	}
	for _, h := range v.hosts {
		h.State.Salt, h.lacksLog = cmp.Or(h.State.Salt, salt), h.State.Latest.ID != v.latest.ID || h.damage != ""
		v.isPartial = v.isPartial || h.IsPartial()
		v.isNew = v.isNew || h.IsPartial() || h.State.Release != release.Number || h.HasChangedKeys()
	}
	v.keys = v.joinChanges(r.options.Registry)
	v.current.Origin = revision.Origin{
		ID: rand.Text(), Number: v.latest.Number + 1, Time: time.Now().UTC(), User: currentOperator(),
		Directory: v.inventory.Directory, Playbook: filepath.Base(r.options.Playbook.Path), Release: release.Number,
	}
	r.warnOfRecords(v)
	if v.isNew || slices.ContainsFunc(v.hosts, (*reviewedHost).needsWrite) {
		r.readLogs(ctx, v)
	}
}

func (h *reviewedHost) needsWrite() bool { return h.lacksLog || h.State.Open != "" }

// joinChanges returns each change once. It names the hosts of a change that only some of them have.
func (v *review) joinChanges(registry runner.Registry) (all []runner.KeyChange) {
	type changeID struct {
		key, before, after string
		kind               runner.ChangeKind
	}
	places := map[changeID]int{}
	for _, h := range v.hosts {
		for _, c := range h.ListChanges() {
			id := changeID{c.Key, c.Old, c.New, c.Kind}
			if _, isKnown := places[id]; !isKnown {
				places[id], all = len(all), append(all, c)
			}
			all[places[id]].Hosts = append(all[places[id]].Hosts, h.name)
		}
	}
	for i, c := range all {
		if len(c.Hosts) == len(v.listHosts(func(h *reviewedHost) bool { return h.CanCompare(c.Key) })) {
			all[i].Hosts = nil
		}
		section, _, _ := strings.Cut(c.Key, ".")
		if entry, isRole := registry.Find(section); isRole && c.Kind != revision.KeyChanged {
			all[i].Default = revision.FindDefault(entry.New(), c.Key)
		}
	}
	// The name of a list's entry stands for the entry, and so comes before its other keys.
	sortKey := func(c runner.KeyChange) string { return strings.Replace(c.Key, "].name", "]", 1) }
	slices.SortStableFunc(all, func(a, b runner.KeyChange) int { return cmp.Compare(sortKey(a), sortKey(b)) })
	return all
}

// readLogs reads the log from one host for each newest revision, since the others have the same.
func (r *run) readLogs(ctx context.Context, v *review) {
	type logID struct{ latest, open string }
	isRead := map[logID]bool{{}: true}
	for _, h := range v.hosts {
		id := logID{h.State.Latest.ID, h.State.Open}
		if isRead[id] && h.damage == "" {
			continue
		}
		var stored revision.Record
		body, _ := r.callForBody(ctx, h.name, wire.Request{ReadRevisions: true}) // the next host may answer
		if err := json.Unmarshal(body, &stored); err == nil {
			v.log, isRead[id] = v.log.Merge(stored.Log), isRead[id] || stored.Damage == ""
		}
	}
	if len(v.log) > 0 {
		v.current.Number = max(v.current.Number, v.log[len(v.log)-1].Number+1)
	}
}

func (r *run) warnOfRecords(v *review) {
	var missing, behind []string
	for _, h := range v.hosts {
		switch {
		case h.damage != "":
			r.emitEvent(runner.Event{Event: runner.EventWarning, Host: h.name, Why: fmt.Sprintf(
				"the record of revisions is damaged (%s). The run goes on, and replaces %s.", h.damage, revision.Path(v.cluster))})
		case h.State.IsEmpty() && h.release != "" && h.release != release.Unstamped:
			missing = append(missing, h.name)
		case !h.State.IsEmpty() && h.lacksLog:
			behind = append(behind, h.name)
		}
	}
	if len(missing) > 0 {
		r.warnf("the record of revisions is missing on %s, so the inventory cannot be compared with what was "+
			"applied there. The run goes on, and begins a new record.", joinFirstFew(missing))
	}
	if len(behind) > 0 {
		r.warnf("the hosts' records of revisions differ: %s did not reach %s. Each host is compared with its own record.",
			v.latest, joinFirstFew(behind))
	}
}

func (r *run) warnf(format string, args ...any) {
	r.emitEvent(runner.Event{Event: runner.EventWarning}.Saying(advice.Format(format, args...)))
}

// showChanges reports each key with its costs. A cost of no changed key gets a line of its own.
func (r *run) showChanges(v *review, costs []runner.Cost) {
	lines := slices.Clone(v.keys)
	for _, cost := range costs {
		i := slices.IndexFunc(lines, func(c runner.KeyChange) bool {
			rest, isWithin := strings.CutPrefix(c.Key, cost.Key)
			return isWithin && (rest == "" || rest[0] == '.' || rest[0] == '[')
		})
		if i < 0 {
			i, lines = len(lines), append(lines, runner.KeyChange{Key: cost.Key})
		}
		lines[i].Costs = append(lines[i].Costs, cost)
	}
	since := "since " + v.latest.String()
	if v.latest.ID == "" {
		since = "(the hosts have no revision to compare with)"
	} else if slices.ContainsFunc(v.hosts, func(h *reviewedHost) bool { return len(h.State.Pending) > 0 }) {
		since += ", and those that a run has left unfinished"
	}
	if len(r.plan.clustersOf(r.plan.Hosts)) > 1 {
		since = "of " + v.cluster + " " + since
	}
	for i, c := range lines {
		c.Since = v.latest.Number
		r.emitEvent(runner.Event{
			Event: runner.EventChange, Cluster: v.cluster, Why: since, Change: c, Number: i + 1, Of: len(lines),
		})
	}
}

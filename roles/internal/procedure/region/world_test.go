package region_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// world is paris (db1, db2) and its standby cluster milan (db4, db5), with Patroni and PostgreSQL in memory.
// The first member of each cluster is its leader, and runs its etcd.
type world struct {
	limit runner.OutageLimit

	t            *testing.T
	mu           sync.Mutex
	paris, milan *side
	members      []*server
	catalog      census.Census // replication makes it the same everywhere
	isCut        bool          // the clusters cannot reach each other
	// overlaps counts the moments at which both clusters accepted writes.
	overlaps int
	// before, if set, is called before each action of a run. The run stops unless it returns true.
	before func(action string) bool
	stopAt string            // the action during which the controller stops the run
	routes []queries.Listing // what the balancers report
}

type side struct {
	name     string
	etcd     *etcdtest.Cluster
	leader   string
	sections map[string]string // of the inventory
	wal      int64             // end of its WAL
	// isStalled keeps it from replaying.
	isStalled bool
	groups    []string // further groups of its first member
	// isRejected, if set, reports whether its WAL receiver is between two attempts that the primary rejects.
	isRejected func() bool
	// replayLimit, if set, returns how far it can have replayed by now.
	replayLimit func() int64
}

// inWorld runs a test on a fake clock.
func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t)) })
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, catalog: census.Census{Major: 17, Databases: []census.Database{
		{Name: "app", AllowsConnections: true, ConnectionLimit: -1},
	}}}
	w.paris = w.addSide("paris", "", `{"slots": {"standby_milan": {"type": "physical"}},
		"pgrun": {"region": {"partner": "milan"}}}`, "db1", "db2")
	w.milan = w.addSide("milan", "paris", `{"standby_cluster": {"host": "10.0.0.1,10.0.0.2"},
		"pgrun": {"region": {"partner": "paris"}}}`, "db4", "db5")
	w.runLoops()
	return w
}

// asynchronous begins the section patroni, since the fake members have no synchronous replicas.
const asynchronous = "synchronous_mode: off\n"

func (w *world) addSide(name, standbyOf, dynamic string, members ...string) *side {
	s := &side{name: name, leader: members[0], wal: 0x3000000, sections: map[string]string{
		"cluster": fmt.Sprintf("{name: %s, postgres_version: 17, standby_of: %q}", name, standbyOf),
		"patroni": asynchronous,
	}}
	for _, member := range members {
		w.members = append(w.members, newServer(w, s, member))
	}
	url := "http://" + w.member(members[0]).address
	s.etcd = etcdtest.New(api.Member{ID: 1, Name: members[0], PeerURLs: []string{url + ":2380"},
		ClientURLs: []string{url + ":2379"}})
	s.etcd.Put(s.key("config"), dynamic, 0)
	s.etcd.Put(s.key("initialize"), "7", 0)
	s.etcd.Put(s.key("leader"), members[0], 0)
	return s
}

func (s *side) key(name string) string { return "/service/" + s.name + "/" + name }

func (w *world) member(name string) *server {
	return w.members[slices.IndexFunc(w.members, func(m *server) bool { return m.name == name })]
}

func (w *world) partnerOf(s *side) *side {
	if s == w.paris {
		return w.milan
	}
	return w.paris
}

// recorded is a cluster's dynamic configuration.
type recorded struct {
	rest.Side
	Slots map[string]struct{ Type, Database, Plugin string }
}

func (s *side) readRecord() (r recorded) {
	_ = json.Unmarshal([]byte(s.etcd.Value(s.key("config"))), &r) // a side without one has no record
	return r
}

// patchConfig changes the dynamic configuration as Patroni does.
func (s *side) patchConfig(text string) {
	merged := mergeJSON(json.RawMessage(s.etcd.Value(s.key("config"))), json.RawMessage(text))
	s.etcd.Put(s.key("config"), string(merged), 0)
}

func mergeJSON(old, patch json.RawMessage) json.RawMessage {
	var changes, object map[string]json.RawMessage
	if json.Unmarshal(patch, &changes) != nil {
		return patch
	}
	if json.Unmarshal(old, &object) != nil {
		object = map[string]json.RawMessage{}
	}
	for key, value := range changes {
		if object[key] = mergeJSON(object[key], value); string(value) == "null" {
			delete(object, key)
		}
	}
	merged, _ := json.Marshal(object)
	return merged
}

// readState returns the procedure state in etcd, or "".
func (s *side) readState() string { return s.etcd.Value("/pgrun/" + s.name + "/restore") }

// runLoops is one round of every Patroni, and of replication.
func (w *world) runLoops() {
	for _, m := range w.members {
		m.runLoop()
	}
	for _, s := range []*side{w.paris, w.milan} {
		if w.isReceiving(s) && !s.isStalled {
			if s.wal = w.partnerOf(s).wal; s.replayLimit != nil {
				s.wal = min(s.wal, s.replayLimit())
			}
		}
	}
	if len(w.listPrimaries()) > 1 {
		w.overlaps++
	}
}

func (w *world) isReceiving(s *side) bool {
	leader := w.member(s.leader)
	return leader.runs && !leader.isPrimary && !w.isCut
}

func (w *world) listPrimaries() (names []string) {
	for _, m := range w.members {
		if m.runs && m.isPrimary {
			names = append(names, m.name)
		}
	}
	return names
}

// wantPrimary expects that member alone to accept writes, and that there have never been two.
func (w *world) wantPrimary(name string) {
	w.t.Helper()
	if got := strings.Join(w.listPrimaries(), " "); got != name || w.overlaps > 0 {
		w.t.Errorf("%q accept writes, want %q; both sides did at %d moments", got, name, w.overlaps)
	}
}

// wantSettled expects one cluster to replicate from the other, and no leftovers of any procedure.
func (w *world) wantSettled(primary *side) {
	w.t.Helper()
	w.wantPrimary(primary.leader)
	for _, s := range []*side{w.paris, w.milan} {
		r := s.readRecord()
		if r.Standby() == (s == primary) || r.Pause || r.Own.Stopped != "" || s.readState() != "" {
			w.t.Errorf("%s has recorded %s, and the journal %q", s.name, s.etcd.Value(s.key("config")), s.readState())
		}
	}
	for _, m := range w.members {
		if got := m.Content(m.dataDir() + "/pg_hba.conf"); got != hbaRules {
			w.t.Errorf("pg_hba.conf of %s:\n%s", m.name, got)
		}
	}
}

// powerOff powers off the members of a cluster.
func (w *world) powerOff(s *side) {
	for _, m := range w.members {
		if m.side == s {
			m.isReached, m.hasPatroni, m.runs = false, false, false
		}
	}
}

// archiver is a role that gives its host an archive.
type archiver struct{ runner.Role }

func (*archiver) Claims(*runner.View) runner.Claims { return runner.Claims{Archive: &runner.Archive{}} }

func newRegistry() runner.Registry {
	withPasswords := func() runner.Role {
		r := patroni.New().(*patroni.Role)
		r.SuperuserPassword, r.ReplicationPassword = config.NewSecret("super-secret"), config.NewSecret("repl-secret")
		r.RewindPassword, r.RestapiPassword = config.NewSecret("rewind-secret"), config.NewSecret("rest-secret")
		return r
	}
	return runner.Registry{
		{Name: "cluster", New: cluster.New},
		{Name: "pki", New: pki.New},
		{Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}},
		{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster", "pki"}},
		{Name: "patroni", Group: "postgres", New: withPasswords, Extend: attach.Patroni,
			Reads: []string{"cluster", "pgbouncer", "pki", "postgres"}},
		{Name: "archiver", Group: "backup", New: func() runner.Role { return &archiver{} }},
		{Name: "pgbouncer", Group: "poolers", New: pgbouncer.New, Reads: []string{"cluster", "pki", "postgres"}},
	}
}

func (w *world) ownInventory(s *side) roletest.Cluster {
	c := roletest.Cluster{Name: s.name, Registry: newRegistry()}
	for _, m := range w.members {
		if m.side != s {
			continue
		}
		groups := []string{"postgres"}
		if len(c.Hosts) == 0 {
			groups = append(append(groups, "etcd"), s.groups...)
		}
		c.Hosts = append(c.Hosts, roletest.Host{Name: m.name, Address: m.address, Groups: groups, Sections: s.sections,
			Site: m.site})
		if !m.isReached {
			c.Failed = append(c.Failed, m.name)
		}
	}
	return c
}

// newInventory returns the inventory as a cluster's members see it. A cluster whose standby_of is a URI has no partner.
func (w *world) newInventory(s *side) roletest.Cluster {
	c := w.ownInventory(s)
	if strings.Contains(w.milan.sections["cluster"], "standby_of: \"paris\"") {
		other := w.ownInventory(w.partnerOf(s))
		view, _ := other.View(w.t, other.Hosts[0].Name, "patroni")
		c.Watch.Partner = &runner.Watched{Name: other.Name, Hosts: view.Peers()}
	}
	return c
}

// newTarget returns a member's target, outside check mode.
func (w *world) newTarget(name string) (*runner.Target, *roletest.Steps) {
	m := w.member(name)
	return w.newInventory(m.side).Target(w.t, name, "patroni", m.Host, false)
}

// runPlaybook runs the steps of a playbook's procedure on the reachable members.
// Each of args is NAME=VALUE, or --check.
func (w *world) runPlaybook(playbook string, args ...string) outcome {
	actions := append(regionActions(playbook), regionstate.Verify)
	if slices.Contains(args, "--check") {
		actions = actions[:1]
	}
	return w.runActions(actions, args)
}

func (w *world) runActions(actions, args []string) outcome {
	given, isCheck := map[string]string{}, slices.Contains(args, "--check")
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		given[name] = value
	}
	var hosts []*worker
	for _, m := range w.members {
		if c := w.newInventory(m.side); m.isReached {
			c.Given = given
			target, steps := c.Target(w.t, m.name, "patroni", m.Host, isCheck)
			target.MaxOutage = w.limit
			hosts = append(hosts, &worker{m, attach.Patroni(c.Role(w.t, m.name, "patroni")), target, steps})
		}
	}
	w.reportSides(hosts)
	result := outcome{t: w.t}
	for _, action := range actions {
		if w.before != nil && !w.before(action) {
			break
		}
		if result.err = w.runAction(hosts, action); result.err != nil {
			break
		}
	}
	for _, h := range hosts {
		result.changes = append(result.changes, h.steps.Changed()...)
		for _, line := range slices.Concat(h.steps.Planned(), h.steps.Reports()) {
			result.output += h.name + ": " + line.Done + "\n"
		}
		result.output += strings.Join(append(h.steps.Warnings(), ""), "\n")
	}
	return result
}

type worker struct {
	*server
	role   runner.Role
	target *runner.Target
	steps  *roletest.Steps
}

func regionActions(playbook string) (actions []string) {
	all := regionstate.Procedures()
	at := slices.IndexFunc(all, func(p runner.Procedure) bool { return p.Playbook == playbook })
	for _, step := range all[at].Steps {
		actions = append(actions, step.Action)
	}
	return actions
}

// reportSides does what the controller does before the first play.
func (w *world) reportSides(hosts []*worker) {
	for _, h := range hosts {
		o := *h.target.Observer
		o.Reader = h.Host
		reported := h.role.(platform.SideReporter).Side(w.t.Context(), &o, true)
		for _, other := range hosts {
			if other.side != h.side && other.target.PartnerSide.Primary == "" && reported.Partner != "" {
				other.target.PartnerSide = reported
			}
		}
	}
}

func (w *world) runAction(hosts []*worker, name string) error {
	errs := make([]error, len(hosts))
	ctx, stop := context.WithCancel(w.t.Context())
	defer stop()
	if name == w.stopAt {
		stop()
	}
	var group sync.WaitGroup
	for i, h := range hosts {
		action, _ := runner.ActionOf(h.role, name)
		h.target.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Listing,
			error) {
			return w.routes, nil
		})
		group.Go(func() { errs[i] = action.Do(ctx, h.target) })
	}
	group.Wait()
	return errors.Join(errs...)
}

func (o outcome) wantSuccess(parts ...string) outcome {
	o.t.Helper()
	if o.err != nil {
		o.t.Fatalf("the run has failed: %v\n%s", o.err, o.output)
	}
	wantParts(o.t, o.output, parts...)
	return o
}

// wantRefused also expects that nothing was changed.
func (o outcome) wantRefused(parts ...string) {
	o.t.Helper()
	if !runner.IsRefused(o.err) || len(o.changes) > 0 {
		o.t.Fatalf("want a refusal, got %v after the changes %q", o.err, o.changes)
	}
	wantParts(o.t, o.err.Error(), parts...)
}

func (o outcome) wantFailure(parts ...string) {
	o.t.Helper()
	wantParts(o.t, cmp.Or(o.err, errors.New("no error")).Error(), parts...)
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

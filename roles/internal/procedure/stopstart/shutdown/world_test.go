package shutdown_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	bin       = "/usr/lib/postgresql/17/bin"
	data      = "/var/lib/postgresql/17/orders"
	configKey = "/service/orders/config"
	segment   = "000000010000000000000005"
)

// world is the cluster orders, with Patroni and PostgreSQL in memory. db1 is its leader.
type world struct {
	t        *testing.T
	mu       sync.Mutex
	db1, db2 *server
	etcd     *etcdtest.Cluster
	leader   string
	// partner is the cluster spare, on db9; nil for none.
	partner *partnerCluster
	// promotions counts the replicas and stopped servers that Patroni has promoted.
	promotions int
	// overlaps counts the moments at which two servers accepted writes.
	overlaps        int
	isArchiveBroken bool
	sessions        string // of db1, as JSON
	output          string // the warnings and reports of the last run
}

type partnerCluster struct {
	epoch          int64
	writes, fences bool
}

// server is a member with its Patroni and PostgreSQL.
type server struct {
	*fake.Host
	w                                      *world
	name                                   string
	isReached, hasPatroni, runs, isPrimary bool
	isBroken, hasCrashed                   bool
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, leader: "db1", sessions: "[]", etcd: etcdtest.New(api.Member{
			ID: 1, Name: "db2", PeerURLs: []string{"http://10.0.0.2:2380"}, ClientURLs: []string{"http://10.0.0.2:2379"},
		})}
		w.etcd.Put(configKey, `{"pgrun": {"region": {"partner": "spare", "epoch": 5}}}`, 0)
		w.db1, w.db2 = newServer(w, "db1"), newServer(w, "db2")
		w.db1.isPrimary = true
		w.db2.Put(data+"/standby.signal", "")
		w.runLoops()
		test(t, w)
	})
}

func newServer(w *world, name string) *server {
	m := &server{Host: fake.New(), w: w, name: name, isReached: true, hasPatroni: true, runs: true}
	m.AddUser("postgres", 105, "/var/lib/postgresql", "/bin/sh")
	m.Put(data+"/PG_VERSION", "17\n")
	m.PutDir(data+"/pg_wal/archive_status", modules.Root(0o700))
	m.Put("/etc/systemd/system/patroni.service.d/pgrun.conf", "[Service]\n")
	m.Put("/proc/42/comm", "postgres\n")
	m.PutDir("/run/pgrun", modules.Root(0o755))
	m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
	m.OnJob("patroni.service", func(verb string) error {
		w.locked(func() { m.hasPatroni = verb == "start" || m.hasPatroni && verb != "stop" })
		return nil
	})
	m.Handle("*", "http*", func(r modules.Request) (response *modules.Response, err error) {
		w.locked(func() { response, err = w.routeRequest(r) })
		return response, err
	})
	for program, answer := range map[string]fake.Answer{
		bin + "/psql": m.runPsql, bin + "/pg_controldata": m.runControlData, bin + "/pg_isready": m.runIsReady,
		bin + "/pg_ctl": m.runStop, "find": m.runFind, "push": m.runPush, "mv": m.runMove,
	} {
		m.Answer(func(c modules.Command) (output string, err error) {
			w.locked(func() { output, err = answer(c) })
			return output, err
		}, program)
	}
	return m
}

// locked acts on the world, after which every Patroni runs its loop.
func (w *world) locked(act func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	act()
	w.runLoops()
}

func (w *world) members() []*server { return []*server{w.db1, w.db2} }

func (w *world) readRecord() (record rest.Side) {
	_ = json.Unmarshal([]byte(w.etcd.Value(configKey)), &record)
	return record
}

func (w *world) runLoops() {
	isPaused, primaries := w.readRecord().Pause, 0
	for _, m := range w.members() {
		if m.name == w.leader && (!m.hasPatroni || !m.runs) {
			w.leader = ""
		}
		if w.leader == "" && m.hasPatroni && m.runs && m.isPrimary {
			w.leader = m.name
		}
	}
	for _, m := range w.members() {
		if m.hasPatroni {
			w.etcd.Put("/service/orders/members/"+m.name, fmt.Sprintf(`{"pause": %t}`, isPaused), 0)
		}
		if m.hasPatroni && !isPaused && !m.isBroken {
			if w.leader == "" {
				w.leader = m.name
				w.promotions++
			}
			m.runs, m.isPrimary = true, w.leader == m.name
		}
		m.Delete(data + "/postmaster.pid")
		if m.runs {
			m.Put(data+"/postmaster.pid", "42\ndata\n0\n5432\n/var/run/postgresql\n")
		}
		if m.runs && m.isPrimary {
			primaries++
		}
	}
	if w.partner != nil && w.partner.writes {
		primaries++
	}
	if primaries > 1 {
		w.overlaps++
	}
}

func (w *world) routeRequest(r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	switch {
	case u.Port() == "2379":
		return w.etcd.Serve(r)
	case u.Hostname() == "10.0.0.9":
		return w.servePartner(u.Path), nil
	}
	to := w.members()[u.Hostname()[len("10.0.0.")]-'1']
	if !to.hasPatroni {
		return nil, syscall.ECONNREFUSED
	}
	return to.servePatroni(r, u.Path), nil
}

func (w *world) servePartner(path string) *modules.Response {
	p := w.partner
	if p.fences && (w.db1.hasPatroni || w.db2.hasPatroni) {
		p.writes = false
	}
	body := `{"state": "stopped", "role": "replica"}`
	switch {
	case path == "/config":
		body = fmt.Sprintf(`{"pgrun": {"region": {"partner": "orders", "epoch": %d}}}`, p.epoch)
	case p.writes:
		body = `{"state": "running", "role": "primary"}`
	}
	return &modules.Response{Status: 200, Body: []byte(body)}
}

func (m *server) servePatroni(r modules.Request, path string) *modules.Response {
	w, response := m.w, &modules.Response{Status: 200}
	switch path {
	case "/config":
		var live, patch map[string]json.RawMessage
		_ = json.Unmarshal([]byte(w.etcd.Value(configKey)), &live)
		_ = json.Unmarshal(r.Body, &patch)
		maps.Copy(live, patch)
		maps.DeleteFunc(live, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
		response.Body, _ = json.Marshal(live)
		w.etcd.Put(configKey, string(response.Body), 0)
	case "/restart":
		if m.runs = !m.isBroken; m.isBroken {
			return &modules.Response{Status: 503, Body: []byte("restart failed")}
		}
	case "/cluster":
		var members []string
		for _, other := range w.members() {
			if other.hasPatroni {
				members = append(members, fmt.Sprintf(`{"name": %q, "role": %q, "state": %q}`, other.name,
					other.role("leader"), other.state()))
			}
		}
		response.Body = fmt.Appendf(nil, `{"members": [%s], "pause": %t}`, strings.Join(members, ","), w.readRecord().Pause)
	default:
		node := rest.Node{State: m.state(), Role: m.role("primary"), Pause: w.readRecord().Pause}
		if m.name == w.leader && w.db1.runs && w.db2.runs {
			node.Senders = []rest.Sender{{Name: "db1", State: "streaming"}, {Name: "db2", State: "streaming"}}
		}
		response.Body, _ = json.Marshal(node)
	}
	return response
}

func (m *server) role(asLeader string) string {
	if m.w.leader == m.name {
		return asLeader
	}
	return "replica"
}

func (m *server) state() string {
	if m.runs {
		return "running"
	}
	return "stopped"
}

func (m *server) runPsql(c modules.Command) (string, error) {
	switch script := string(c.Stdin); {
	case strings.Contains(script, "pg_switch_wal") && m.w.isArchiveBroken:
		m.Put(data+"/pg_wal/archive_status/"+segment+".ready", "")
	case strings.Contains(script, "failed_count"):
		return "0", nil
	case strings.Contains(script, "pgrun.sessions") && m.name == "db1":
		return m.w.sessions, nil
	case strings.Contains(script, "pgrun.sessions"):
		return "[]", nil
	}
	return "", nil
}

func (m *server) runControlData(modules.Command) (string, error) {
	state := controldata.ShutDown
	if m.hasCrashed {
		state = "in production"
	}
	return "Database system identifier: 7\nLatest checkpoint location: 0/6000028\nDatabase cluster state: " + state, nil
}

func (m *server) runIsReady(c modules.Command) (string, error) {
	if slices.Contains(c.Argv, "--host=10.0.0.1") {
		m = m.w.db1
	}
	if !m.runs {
		return "", fake.Exit(2, "no response")
	}
	return "", nil
}

func (m *server) runStop(modules.Command) (string, error) {
	m.runs = false
	return "", nil
}

func (m *server) runFind(c modules.Command) (string, error) {
	names, err := m.ReadDir(m.w.t.Context(), c.Argv[1])
	return strings.Join(names, "\n"), err
}

func (m *server) runPush(modules.Command) (string, error) {
	if m.w.isArchiveBroken {
		return "", fake.Exit(103, "unable to find a valid repository")
	}
	return "", nil
}

func (m *server) runMove(c modules.Command) (string, error) {
	m.Delete(data + "/" + c.Argv[1])
	return "", nil
}

// archiver is a role that gives the cluster an archive.
type archiver struct{ runner.Role }

func (*archiver) Claims(*runner.View) runner.Claims {
	return runner.Claims{Archive: &runner.Archive{Push: "push %p"}}
}

func newInventory(name string, hosts ...roletest.Host) roletest.Cluster {
	withPassword := func() runner.Role {
		r := patroni.New().(*patroni.Role)
		r.RestapiPassword = config.NewSecret("rest-secret")
		return r
	}
	for i := range hosts {
		hosts[i].Sections = map[string]string{"cluster": "{name: " + name + ", postgres_version: 17}"}
	}
	return roletest.Cluster{Name: name, Hosts: hosts, Registry: runner.Registry{
		{Name: "cluster", New: cluster.New, Extend: attach.Cluster},
		{Name: "pki", New: pki.New},
		{Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}},
		{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster", "pki"}},
		{Name: "patroni", Group: "postgres", New: withPassword, Extend: attach.Patroni,
			Reads: []string{"cluster", "pgbouncer", "pki", "postgres"}},
		{Name: "pgbouncer", Group: "poolers", New: pgbouncer.New, Reads: []string{"cluster", "pki", "postgres"}},
		{Name: "archiver", Group: "postgres", New: func() runner.Role { return &archiver{} }},
	}}
}

func (w *world) describeRun(args []string) roletest.Cluster {
	c := newInventory("orders", roletest.Host{Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres"}},
		roletest.Host{Name: "db2", Address: "10.0.0.2", Groups: []string{"postgres", "etcd"}})
	c.Given = map[string]string{}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		c.Given[name] = value
	}
	if !w.db1.isReached {
		c.Failed = []string{"db1"}
	}
	if w.partner != nil {
		view, _ := newInventory("spare", roletest.Host{Name: "db9", Address: "10.0.0.9", Groups: []string{"postgres"}}).
			View(w.t, "db9", "patroni")
		c.Watch.Partner = &runner.Watched{Name: "spare", Hosts: view.Peers()}
	}
	return c
}

// The actions of the playbooks, as far as they concern the members.
const (
	stop = "patroni:stop-check cluster:stop-begin patroni:stop-pause patroni:stop-leader patroni:stop-members " +
		"cluster:stop-services"
	start   = "cluster:start-check cluster:start-begin patroni:start-leader patroni:start-members cluster:start-close"
	destroy = "patroni:destroy-check cluster:destroy-begin patroni:destroy-members"
)

// run runs each action on all reachable members at once, until one fails. Each of args is NAME=VALUE.
func (w *world) run(playbook string, args ...string) error {
	c := w.describeRun(args)
	w.output = ""
	for step := range strings.FieldsSeq(playbook) {
		role, name, _ := strings.Cut(step, ":")
		errs := make([]error, len(w.members()))
		var group sync.WaitGroup
		for i, m := range w.members() {
			if !m.isReached {
				continue
			}
			action := c.Action(w.t, m.name, role, name)
			target, steps := c.Target(w.t, m.name, role, m.Host, false)
			group.Go(func() {
				errs[i] = action.Do(w.t.Context(), target)
				w.locked(func() { w.output += fmt.Sprintln(steps.Warnings(), steps.Reports()) })
			})
		}
		group.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) mustRun(playbook string, args ...string) {
	w.t.Helper()
	if err := w.run(playbook, args...); err != nil {
		w.t.Fatalf("%v\n%s", err, w.output)
	}
}

func (w *world) wantRefusal(err error, parts ...string) {
	w.t.Helper()
	if !runner.IsRefused(err) {
		w.t.Fatalf("want a refusal, got %v", err)
	}
	w.wantParts(err.Error(), parts...)
}

func (w *world) wantParts(text string, parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			w.t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// wantLeader expects a leader, or none for "", and that two servers have never accepted writes.
func (w *world) wantLeader(name string) {
	w.t.Helper()
	if w.leader != name || w.overlaps > 0 || name != "" && w.readRecord().Pause {
		w.t.Errorf("the leader is %q, want %q; %d moments with two primaries; %s", w.leader, name, w.overlaps,
			w.etcd.Value(configKey))
	}
}

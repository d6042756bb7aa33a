package majorupgrade_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure/majorupgrade"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	oldData, newData = "/var/lib/postgresql/15/orders", "/var/lib/postgresql/17/orders"
	identifierKey    = "/service/orders/initialize"
)

// world is a cluster on PostgreSQL 15 whose Patroni and programs act on the files of fake hosts. db1 is the leader.
type world struct {
	t       *testing.T
	cluster roletest.Cluster
	store   *etcdtest.Cluster
	members []*machine
	section majorupgrade.Upgrade // what the inventory sets
	// relayDelay is how long a file takes through the controller.
	relayDelay time.Duration
	// intercept is called before each program, and its error is the program's.
	intercept func(m *machine, line string) error
	// afterUpgrade is called when pg_upgrade has made new data.
	afterUpgrade func(m *machine, data string)
	source       string // extra JSON fields in the description of the old server
	schema       string // likewise, for each database
	// answers has psql's output for the scripts that contain a key.
	answers map[string]string

	lock   sync.Mutex
	paused bool
	leader string
	serial int // counter for system identifiers and process IDs
}

type machine struct {
	*fake.Host
	world   *world
	name    string
	patroni bool // whether Patroni is running
	// paused is what the HA loop acts on. It follows the cluster's pause only after busyFor more requests.
	paused  bool
	busyFor int
	// replayed, if set, returns its position in the WAL, which ends at endOfWAL.
	replayed func() int64
}

func newWorld(t *testing.T, size int) *world {
	w := &world{t: t, leader: "db1", schema: "{}"}
	w.cluster, _, _ = newInterrupted("", "", "")
	w.store = etcdtest.New(api.Member{ID: 1, Name: "db1", PeerURLs: []string{"http://10.0.0.11:2380"}})
	w.store.Members[0].Up = true
	w.store.Put(identifierKey, "15", 0)
	w.cluster.Patience, w.cluster.Hosts = 50*time.Millisecond, nil
	for i := range size {
		m := &machine{Host: fake.New(), world: w, name: fmt.Sprint("db", i+1), patroni: true}
		host := roletest.Host{Name: m.name, Address: fmt.Sprint("10.0.0.1", i+1), Groups: []string{"postgres"}}
		if i == 0 {
			host.Groups = append(host.Groups, "etcd")
		}
		w.cluster.Hosts, w.members = append(w.cluster.Hosts, host), append(w.members, m)
		m.installMocks()
	}
	w.setVersion(17, "")
	return w
}

// setVersion writes the version, and the section postgres, into the inventory.
func (w *world) setVersion(version int, section string) {
	for i := range w.cluster.Hosts {
		w.cluster.Hosts[i].Sections = map[string]string{
			"cluster": fmt.Sprint("postgres_version: ", version), "postgres": section,
		}
	}
}

func (m *machine) installMocks() {
	m.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	m.Offer(fake.Package{Name: "postgresql-17", Version: "17.1"},
		fake.Package{Name: "postgresql-client-17", Version: "17.1"})
	for _, version := range []string{"15", "17"} {
		m.Put("/usr/lib/postgresql/"+version+"/lib/pg_stat_statements.so", "")
		m.Put("/usr/share/postgresql/"+version+"/tsearch_data/shop.stop", "")
	}
	m.PutDir("/var/lib/postgresql", modules.Attributes{Owner: "postgres", Group: "postgres"})
	m.Put(conf.Path, oldData)
	m.Put(oldData+"/postgresql.base.conf", "# of "+m.name)
	m.Put(oldData+table, "rows of "+m.name)
	m.PutDir(oldData+"/pg_wal/archive_status", modules.Attributes{})
	m.putCatalog(oldData, newCatalog())
	m.putControl(oldData, control{System: "15", Checkpoint: 100, NextXID: 700})
	if m.name != "db1" {
		m.Put(oldData+"/standby.signal", "")
	}
	m.startServer(oldData, "5432")
	m.SetUnit(modules.Unit{Name: conf.Unit, ActiveState: "active", SubState: "running", UnitFileState: "enabled"})
	m.OnJob(conf.Unit, m.runJob)
	m.Answer(m.runProgram)
	for _, builtin := range []string{"apt-get", "apt-mark", "apt-cache"} {
		m.Answer(nil, builtin)
	}
	m.Handle("*", "http://10.0.0.1*", m.world.servePatroni)
	m.Handle("POST", "http://10.0.0.11:2379/v3/*", m.world.store.Serve)
}

func (w *world) member(name string) *machine {
	return w.members[slices.IndexFunc(w.members, func(m *machine) bool { return m.name == name })]
}

func (m *machine) runJob(verb string) error {
	m.world.lock.Lock()
	defer m.world.lock.Unlock()
	switch verb {
	case "start":
		m.patroni = true
	case "stop":
		m.patroni = false
		if !m.paused {
			m.stopServer(m.Content(conf.Path))
		}
		if m.world.leader == m.name {
			m.world.leader = ""
		}
	}
	return nil
}

// runPatroniLoop does what Patroni would have done since the last request.
func (w *world) runPatroniLoop() {
	for _, m := range w.members {
		m.adoptPause()
		data := m.Content(conf.Path)
		if !m.patroni || w.paused {
			continue
		}
		if !m.hasFile(data+pgControl) && w.leader != "" {
			m.cloneFrom(w.member(w.leader), data)
		}
		if !m.hasFile(data+pgControl) || m.readControl(data).System != w.store.Value(identifierKey) {
			continue
		}
		if w.leader == "" {
			w.leader = m.name
			m.Delete(data + "/standby.signal")
		}
		if m.listenPort(data) == "" {
			m.startServer(data, "5432")
		}
	}
}

func (m *machine) adoptPause() {
	switch {
	case !m.patroni:
	case m.paused != m.world.paused && m.busyFor > 0:
		m.busyFor--
	default:
		m.paused = m.world.paused
		m.world.store.Put("/service/orders/members/"+m.name, fmt.Sprintf(`{"pause": %t}`, m.paused), 0)
	}
}

func (m *machine) cloneFrom(leader *machine, data string) {
	for _, file := range []string{pgControl, table, catalogFile} {
		m.Put(data+file, leader.Content(data+file))
	}
	m.Put(data+"/standby.signal", "")
}

func (w *world) servePatroni(r modules.Request) (*modules.Response, error) {
	w.lock.Lock()
	defer w.lock.Unlock()
	m := w.member("db" + r.URL[len("http://10.0.0.1"):][:1])
	if !m.patroni {
		return nil, errors.New("connection refused")
	}
	if w.intercept != nil && r.Method != "GET" {
		if err := w.intercept(m, r.Method+" "+path.Base(r.URL)); err != nil {
			return nil, err
		}
	}
	switch path.Base(r.URL) {
	case "config":
		w.paused = strings.Contains(string(r.Body), "true")
	case "restart":
		w.leader = m.name
		m.startServer(m.Content(conf.Path), "5432")
	}
	w.runPatroniLoop()
	cluster, node := rest.Cluster{Pause: w.paused}, m.nodeStatus()
	for _, other := range w.members {
		switch {
		case other.name == w.leader:
			cluster.Members = append(cluster.Members, rest.Member{Name: other.name, Role: "leader", State: "running"})
		case other.patroni:
			cluster.Members = append(cluster.Members, rest.Member{Name: other.name, Role: "replica", State: "streaming"})
			node.Senders = append(node.Senders, rest.Sender{Name: other.name, State: "streaming"})
		}
	}
	body, err := json.Marshal(node)
	if path.Base(r.URL) == "cluster" {
		body, err = json.Marshal(cluster)
	}
	return &modules.Response{Status: 200, Body: body}, err
}

func (m *machine) nodeStatus() rest.Node {
	data := m.Content(conf.Path)
	if m.listenPort(data) == "" {
		return rest.Node{State: "stopped", Pause: m.world.paused}
	}
	node := rest.Node{State: "running", Role: "replica", Pause: m.world.paused, System: m.readControl(data).System}
	if m.world.leader == m.name {
		node.Role, node.WAL.Location = "primary", endOfWAL
	} else {
		node.WAL.Received, node.WAL.Replayed = endOfWAL, m.readReplayed()
	}
	return node
}

// readPlan returns the plan from the procedure state, or the zero value if no upgrade is open.
func (w *world) readPlan() (plan upgradestate.Plan) {
	if text := w.store.Value(journalKey); text != "" {
		if err := json.Unmarshal([]byte(text), &plan); err != nil {
			w.t.Fatal(err)
		}
	}
	return plan
}

// expectServing expects a leader with that version's data and the complete subscription, and its system identifier in
// etcd.
func (w *world) expectServing(version int, leader string) {
	w.t.Helper()
	w.runPatroniLoop()
	m, data := w.member(leader), "/var/lib/postgresql/"+strconv.Itoa(version)+"/orders"
	if w.leader != leader || w.paused || m.Content(conf.Path) != data || m.listenPort(data) != "5432" {
		w.t.Fatalf("%q leads (paused: %v); %s has %s, and %s on the port %q", w.leader, w.paused, leader,
			m.Content(conf.Path), data, m.listenPort(data))
	}
	if got := w.store.Value(identifierKey); got != m.readControl(data).System {
		w.t.Errorf("etcd has the identifier %s, and the leader %s", got, m.readControl(data).System)
	}
	m.hasSubscription(data)
}

func (m *machine) hasSubscription(data string) {
	m.world.t.Helper()
	s := m.readCatalog(data).Databases[0].Subscriptions[0]
	if !s.Enabled || s.Position != "0/500" || !slices.Equal(s.Tables, []string{"16400"}) {
		m.world.t.Errorf("the subscription in %s on %s is %+v", data, m.name, s)
	}
}

// expectRolledBack expects every member to be as before the upgrade, with no leftover files.
func (w *world) expectRolledBack() {
	w.t.Helper()
	w.expectServing(15, "db1")
	if plan := w.readPlan(); plan.Phase != "" {
		w.t.Errorf("the procedure state is still open: %+v", plan)
	}
	for _, m := range w.members {
		if m.Content(oldData+table) != "rows of "+m.name || m.listenPort(oldData) != "5432" || !m.patroni {
			w.t.Errorf("%s has %q, and listens on %q", m.name, m.Content(oldData+table), m.listenPort(oldData))
		}
		m.hasNoLeftovers("/var/lib/postgresql/17")
	}
}

func (m *machine) hasNoLeftovers(directory string) {
	m.world.t.Helper()
	left := slices.DeleteFunc(m.Tree("/var/lib"), func(name string) bool {
		return !strings.HasPrefix(name, directory+"/orders/") && !strings.Contains(name, "upgrade")
	})
	if len(left) > 0 {
		m.world.t.Errorf("%s still has %q", m.name, left)
	}
}

package health

import (
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// scene is a snapshot that a test changes.
type scene struct{ rest.Snapshot }

// healthyScene returns a healthy cluster of three, with db1 as the leader.
func healthyScene() scene {
	c := rest.Cluster{Members: []rest.Member{
		{Name: "db1", Role: "leader", State: "running", Timeline: 3},
		{Name: "db2", Role: "replica", State: "streaming", Timeline: 3},
		{Name: "db3", Role: "replica", State: "streaming", Timeline: 3, Lag: 100},
	}}
	v := scene{rest.Snapshot{Clusters: map[string]rest.Cluster{}, Nodes: map[string]rest.Node{},
		Silent: map[string]error{}}}
	for _, m := range c.Members {
		n := rest.Node{State: "running", Role: "replica", ServerVersion: 170011, Timeline: 3}
		n.Patroni.Version = "4.0.7"
		if m.HoldsLock() {
			n.Role = "primary"
			n.Senders = []rest.Sender{{Name: "db2", State: "streaming"}, {Name: "db3", State: "streaming"}}
		}
		v.Nodes[m.Name], v.Clusters[m.Name] = n, c
	}
	return v
}

// withMember changes one member's entry as all members read it.
func (v scene) withMember(name string, change func(*rest.Member)) scene {
	for _, c := range v.Clusters {
		for i := range c.Members {
			if c.Members[i].Name == name {
				change(&c.Members[i])
			}
		}
	}
	return v
}

func (v scene) withNode(name string, change func(*rest.Node)) scene {
	n := v.Nodes[name]
	change(&n)
	v.Nodes[name] = n
	return v
}

func (v scene) withCluster(name string, change func(*rest.Cluster)) scene {
	c := v.Clusters[name]
	change(&c)
	v.Clusters[name] = c
	return v
}

func TestGates(t *testing.T) {
	g := Gate{Members: []string{"db1", "db2", "db3"}}
	silent := healthyScene()
	delete(silent.Nodes, "db3")
	delete(silent.Clusters, "db3")
	silent.Silent["db3"] = errors.New("connection refused")
	alone := withUnreachable(withUnreachable(healthyScene(), "db2"), "db3")
	alone.Silent["db2"], alone.Silent["db3"] = &rest.NoEtcdError{Err: errors.New("EOF")}, errors.New("connection refused")
	for _, c := range []struct {
		name    string
		gate    Gate
		v       scene
		refusal string
	}{
		{"healthy", g, healthyScene(), ""},
		{"silent", g, silent, "the REST API of db3 does not respond: The request failed: connection refused"},
		{"one is silent, one without etcd", g, alone,
			"the REST API of db3 does not respond: The request failed: connection refused: " +
				"start the host if it is down, then run `pgrun site.yml`; Patroni on db2 cannot read etcd"},
		{"paused", g, healthyScene().withCluster("db1", func(c *rest.Cluster) { c.Pause = true }), "Patroni is paused"},
		{"scheduled", g, healthyScene().withCluster("db1", func(c *rest.Cluster) { c.Switchover = []byte(`{"at":"soon"}`) }),
			"a switchover is scheduled"},
		{
			"scheduled with its time", g, healthyScene().withCluster("db1", func(c *rest.Cluster) {
				c.Switchover = []byte(`{"at":"2026-11-22T03:00:00+00:00","from":"db1","to":"db2"}`)
			}),
			"a switchover from db1 to db2 is scheduled for 2026-11-22T03:00:00+00:00: wait for it, or, to cancel it, run " +
				"`sudo patronictl -c /etc/patroni/config.yml flush",
		},
		{"starts, and etcd has it as it was", g, healthyScene().withNode("db3", func(n *rest.Node) { n.State = "starting" }),
			"PostgreSQL of db3 is starting"},
		{"no leader", g, healthyScene().withMember("db1", func(m *rest.Member) { m.Role = "replica" }),
			"there is no single leader"},
		{"two leaders", g, healthyScene().withMember("db2", func(m *rest.Member) { m.Role = "leader" }),
			`there is no single leader ("db1 and db2")`},
		{"do not agree", g, healthyScene().withCluster("db2", func(c *rest.Cluster) { c.Members = nil }),
			"do not agree on the leader"},
		{"two primaries", g, healthyScene().withNode("db3", func(n *rest.Node) { n.Role = "primary" }),
			"PostgreSQL of db3 is primary"},
		{"Patroni 3 says master", g, healthyScene().withNode("db1", func(n *rest.Node) { n.Role = "master" }), ""},
		{"lag", g, healthyScene().withMember("db3", func(m *rest.Member) { m.Lag = maxLag + 1 }),
			"db3 has a lag of 10485761 bytes"},
		{"unknown lag", g, healthyScene().withMember("db3", func(m *rest.Member) { m.Lag = -1 }),
			"db3 has a lag of unknown length"},
		{"timeline", g, healthyScene().withMember("db3", func(m *rest.Member) { m.Timeline = 2 }),
			"db3 is on timeline 2, but the leader is on 3"},
		{"stopped", g, healthyScene().withMember("db3", func(m *rest.Member) { m.State = "stopped" }),
			"db3 is stopped and does not stream"},
		{"Patroni 3 says running", g, healthyScene().withMember("db3", func(m *rest.Member) { m.State = "running" }), ""},
		{"restart scheduled", g, healthyScene().withMember("db3",
			func(m *rest.Member) { m.Restart = []byte(`{"schedule":"soon"}`) }), "db3 has a restart scheduled"},
		{"missing", Gate{Members: []string{"db1", "db2", "db3", "db4"}}, healthyScene(), "db4 is not a member in etcd"},
		{"an extra member", Gate{Members: []string{"db1", "db2"}}, healthyScene(),
			"db3 is a member of the cluster, but the inventory does not have it"},
		{"an extra member leads", Gate{Members: []string{"db2", "db3"}}, withUnreachable(healthyScene(), "db1"),
			"db1 is a member of the cluster, but the inventory does not have it: db1 is the leader"},
		{"no synchronous standby", Gate{Members: g.Members, Synchronous: true}, healthyScene(),
			"there is no synchronous replica"},
		{"synchronous standby", Gate{Members: g.Members, Synchronous: true}, healthyScene().withMember("db2",
			func(m *rest.Member) { m.Role = "quorum_standby" }), ""},
		{"leftover tag", Gate{Members: g.Members, Tags: map[string]map[string]any{"db2": {}}},
			healthyScene().withMember("db2", func(m *rest.Member) { m.Tags = map[string]any{"nofailover": true} }),
			"db2 has the tag nofailover"},
		{"wanted tag", Gate{Members: g.Members, Tags: map[string]map[string]any{"db2": {"nofailover": true}}},
			healthyScene().withMember("db2", func(m *rest.Member) { m.Tags = map[string]any{"nofailover": true} }), ""},
	} {
		got := strings.Join(c.gate.Refusals(c.v.Snapshot), "; ")
		if c.refusal == "" && got != "" || !strings.Contains(got, c.refusal) {
			t.Errorf("%s: %q, want %q", c.name, got, c.refusal)
		}
	}
}

func TestFollowed(t *testing.T) {
	after := func() scene {
		return healthyScene().withMember("db1", func(m *rest.Member) {
			m.Role, m.State, m.Timeline = "replica", "streaming",
				4
		}).
			withMember("db2", func(m *rest.Member) { m.Role, m.State, m.Timeline = "leader", "running", 4 }).
			withNode("db2", func(n *rest.Node) { n.Role = "primary" })
	}
	if missing := Followed(after().Snapshot, "db1", 3); missing != "" {
		t.Errorf("followed: %s", missing)
	}
	for want, v := range map[string]scene{
		"there is no new leader": healthyScene(),
		"is still on timeline":   after().withMember("db2", func(m *rest.Member) { m.Timeline = 3 }),
		"db1 is stopped":         after().withMember("db1", func(m *rest.Member) { m.State = "stopped" }),
		"not up as the leader":   after().withNode("db2", func(n *rest.Node) { n.Role = "replica" }),
		"on the new timeline":    after().withMember("db1", func(m *rest.Member) { m.Timeline = 3 }),
		"does not stream on th":  after().withMember("db1", func(m *rest.Member) { m.State = "in archive recovery" }),
	} {
		if missing := Followed(v.Snapshot, "db1", 3); !strings.Contains(missing, want) {
			t.Errorf("%q, want %q", missing, want)
		}
	}
}

func TestUnequal(t *testing.T) {
	if got := Unequal(healthyScene().Snapshot); len(got) != 0 {
		t.Errorf("equal members: %v", got)
	}
	if got := Unequal(healthyScene().withNode("db2", func(n *rest.Node) { n.ServerVersion = 170012 }).Snapshot); len(
		got) != 1 {
		t.Errorf("a newer member: %v", got)
	}
	if got := Unequal(healthyScene().withNode("db2", func(n *rest.Node) { n.PendingRestart = true }).Snapshot); len(
		got) != 1 {
		t.Errorf("a pending restart: %v", got)
	}
}

func TestUnsynchronized(t *testing.T) {
	for _, c := range []struct {
		name, missing string
		v             scene
	}{
		{"could be", "none of db2, db3 is synchronous yet", healthyScene()},
		{"is", "", healthyScene().withMember("db3", func(m *rest.Member) { m.Role = "sync_standby" })},
		{"must not be", "none of db2 is synchronous yet", healthyScene().withMember("db3",
			func(m *rest.Member) { m.Tags = map[string]any{"nosync": true} })},
		{"none streams", "", healthyScene().withNode("db1", func(n *rest.Node) { n.Senders = nil })},
		{"the leader does not answer", "the leader does not report which replicas it streams to",
			withUnreachable(healthyScene(), "db1")},
		{"one catches up", "none of db3 is synchronous yet", healthyScene().withNode("db1", func(n *rest.Node) {
			n.Senders = []rest.Sender{{Name: "db2", State: "catchup"}, {Name: "db3", State: "streaming"}}
		})},
	} {
		if got := Unsynchronized(c.v.Clusters["db2"], c.v.Snapshot); got != c.missing {
			t.Errorf("%s: %q, want %q", c.name, got, c.missing)
		}
	}
}

// withUnreachable returns a snapshot in which one member does not respond.
func withUnreachable(v scene, name string) scene {
	delete(v.Nodes, name)
	delete(v.Clusters, name)
	return v
}

// A refusal caused by a host that is gone can be recognized as such, and has the same message.
func TestRefusalBecauseOfAHostThatIsGone(t *testing.T) {
	for cause, gone := range map[error]bool{&neterr.NoAnswerError{Within: 4}: true,
		errors.New("connection refused"): false} {
		v := healthyScene()
		v.Silent["db2"] = cause
		g := Gate{Members: []string{"db1", "db2", "db3"}}
		err := g.Refuse(v.Snapshot)
		if !runner.IsRefused(err) || neterr.HostGone(err) != gone || err.Error() != Refuse(g.Refusals(v.Snapshot)).Error() {
			t.Errorf("%v: %v", cause, err)
		}
	}
	if err := (Gate{Members: []string{"db1", "db2", "db3"}}).Refuse(healthyScene().Snapshot); err != nil {
		t.Error(err)
	}
}

func TestReplicaOfACrashedLeaderIsNotBehind(t *testing.T) {
	replica := rest.Member{Name: "db2", State: "streaming", Timeline: 3}
	if why := Behind(replica, rest.Member{Name: "db1", State: "crashed"}, nil); why != "" {
		t.Error(why)
	}
}

package etcd

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestReplace(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*simulator)
		due     string
		calls   []string
	}{
		"its data is gone": {
			func(s *simulator) { s.Member("db1").Up = false },
			"it is an etcd member, but its data is gone",
			[]string{"/v3/cluster/member/remove", "/v3/cluster/member/add", "/v3/cluster/member/promote"},
		},
		"it is new": {
			func(s *simulator) { s.Members = s.Members[1:] },
			"it is not an etcd member yet",
			[]string{"/v3/cluster/member/add", "/v3/cluster/member/promote"},
		},
		"killed after it was added": {
			func(s *simulator) {
				s.Members[0] = &etcdtest.Member{Member: api.Member{ID: 98, PeerURLs: []string{"http://10.0.0.1:2380"}, Learner: true}}
			},
			"it was added to etcd, but has not started",
			[]string{"/v3/cluster/member/promote"},
		},
		"it was founded under a wrong address": {
			func(s *simulator) {
				s.Members[0] = &etcdtest.Member{Member: api.Member{ID: 97, Name: "db1", PeerURLs: []string{"http://10.9.9.9:2380"}}}
			},
			"it is not an etcd member yet",
			[]string{"/v3/cluster/member/remove", "/v3/cluster/member/add", "/v3/cluster/member/promote"},
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			s := threeHealthy("db1")
			c.arrange(s)
			h := bareHost("3.5.16-4")
			s.serveOn(h)
			s.joinOnStart(h, "db1")
			replace := newInventory("").Action(t, "db1", Name, "replace")
			o := newInventory("").Observer(t, "db1", Name, h)
			if why, err := replace.Due(t.Context(), o); err != nil || why != c.due {
				t.Fatalf("due: %q, %v", why, err)
			}
			if err := replace.Gate(t.Context(), o); err != nil {
				t.Fatal(err)
			}
			target, steps := newInventory("").Target(t, "db1", Name, h, false)
			if err := replace.Do(t.Context(), target); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			if !slices.Equal(s.Calls, c.calls) {
				t.Errorf("it called %v, want %v\n%s", s.Calls, c.calls, steps)
			}
			if !strings.Contains(h.Content(configPath), "initial-cluster-state: existing") || !strings.Contains(h.Content(configPath), all) {
				t.Errorf("it began otherwise:\n%s", h.Content(configPath))
			}
			if why, err := replace.Due(t.Context(), o); err != nil || why != "" {
				t.Errorf("still due: %q, %v", why, err)
			}
			second, err := newInventory("").Apply(t, "db1", Name, h, false)
			if err != nil || len(second.Changed()) > 0 {
				t.Errorf("the next run: %v\n%s", err, second)
			}
		}))
	}
}

// inBubble runs a test with a fake clock, so that waits take no time.
func inBubble(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { synctest.Test(t, test) }
}

// oldMember returns a member that the inventory does not have.
func oldMember() *etcdtest.Member {
	return &etcdtest.Member{Member: api.Member{ID: 97, Name: "old", PeerURLs: []string{"http://10.0.0.7:2380"}, ClientURLs: []string{"http://10.0.0.7:2379"}}, Version: "3.5.16", Applied: 1000}
}

// While anything is in doubt, no member is removed or added.
func TestReplaceIsRefused(t *testing.T) {
	elsewhere := func(s *simulator) {
		s.Members[0] = oldMember()
		s.Members[0].Name = "db1"
	}
	for name, c := range map[string]struct {
		arrange func(*simulator)
		host    func(*fake.Host)
		want    string
	}{
		"its namesake is healthy": {func(s *simulator) { elsewhere(s); s.Members[0].Up = true }, noSetup,
			"db1 responds at http://10.0.0.7:2380, so pgrun refuses to remove it"},
		"its namesake comes back": {func(s *simulator) {
			elsewhere(s)
			time.AfterFunc(goneAfter/2, func() { s.Locked(func() { s.Members[0].Up = true }) })
		}, noSetup, "db1 responds at http://10.0.0.7:2380, so pgrun refuses to remove it"},
		"one is still a learner": {func(s *simulator) { s.Members = s.Members[1:]; s.Member("db2").Learner = true }, noSetup,
			"db2 is still a learner"},
		"only one of the others": {func(s *simulator) { s.Member("db1").Up, s.Member("db2").Up = false, false }, noSetup,
			"no leader"},
		"record of another": {func(s *simulator) { s.Member("db1").Up = false },
			func(h *fake.Host) { h.Put("/var/lib/pgrun/etcd-orders.json", `{"cluster_id":"c2"}`) },
			"db1 was a member of cluster c2 according to its membership record, but is now in cluster c1"},
		"etcd runs on other data": {nobodyElse, func(h *fake.Host) { h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"}) }, "not with the data in /var/lib/etcd/orders"},
		"it waits for its quorum": {nobodyElse, func(h *fake.Host) { h.SetUnit(modules.Unit{Name: unit, ActiveState: "activating", SubState: "start"}) }, "not with the data in /var/lib/etcd/orders"},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			s := threeHealthy("db1")
			c.arrange(s)
			h := bareHost("3.5.16-4")
			h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Units: []string{unit}, Users: []string{"etcd"}})
			c.host(h)
			s.serveOn(h)
			s.joinOnStart(h, "db1")
			target, steps := newInventory("").Target(t, "db1", Name, h, false)
			err := newInventory("").Action(t, "db1", Name, "replace").Do(t.Context(), target)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q\n%s", err, c.want, steps)
			}
			if len(s.Calls) > 0 || strings.Contains(h.Log(), "job start") {
				t.Errorf("it went on: %v\n%s", s.Calls, h.Log())
			}
		}))
	}
}

func noSetup(*fake.Host) {}

func nobodyElse(s *simulator) { s.Member("db1").Up = false }

// The response to the first promotion may be lost.
func TestPromotionAnsweredTwice(t *testing.T) {
	s := threeHealthy("db1")
	s.Member("db1").Learner = true
	h := bareHost("3.5.16-4")
	s.serveOn(h)
	h.Handle("POST", "http://10.0.0.2:2379/v3/cluster/member/promote", func(modules.Request) (*modules.Response, error) {
		s.Locked(func() { s.Member("db1").Learner = false })
		return nil, errors.New("connection reset")
	})
	h.Put(walPath, walHead(1, 0xc1))
	target, steps := newInventory("").Target(t, "db1", Name, h, false)
	inBubble(func(t *testing.T) {
		if err := newInventory("").Action(t, "db1", Name, "replace").Do(t.Context(), target); err != nil {
			t.Errorf("%v\n%s", err, steps)
		}
	})(t)
}

func TestReplaceIsNotDueOnMembersAndOthers(t *testing.T) {
	s := threeHealthy("db1")
	h := asMember(t, s, "")
	for host, machine := range map[string]*fake.Host{"db1": h, "lb1": fake.New()} {
		why, err := newInventory("").Action(t, host, Name, "replace").Due(t.Context(), newInventory("").Observer(t, host,
			Name, machine))
		if err != nil || why != "" {
			t.Errorf("%s: %q, %v", host, why, err)
		}
	}
}

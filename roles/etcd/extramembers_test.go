package etcd

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const ownConfig = "initial-cluster-token: orders\ndata-dir: /var/lib/etcd/orders\n"

// Before a run changes anything, etcd's members are compared with the inventory.
func TestMembersThatContradictTheInventory(t *testing.T) {
	running := func(h *fake.Host) { h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"}) }
	for name, c := range map[string]struct {
		arrange func(*simulator)
		host    func(*fake.Host)
		given   string
		want    string // "" if the run continues
		skipped bool
	}{
		"as the inventory says":     {},
		"first deployment":          {arrange: func(s *simulator) { s.Members = nil }, skipped: true},
		"all stopped":               {arrange: stopMembers, skipped: true},
		"one is unreachable":        {arrange: func(s *simulator) { s.Member("db2").Up = false }},
		"one never started":         {arrange: func(s *simulator) { s.Members[1].ClientURLs, s.Members[1].Name = nil, "" }},
		"replaced by a new address": {arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Name = "db2" }},
		"an extra member": {arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Up = true },
			want: "old (http://10.0.0.7:2380) is a member, but the inventory does not have it"},
		"an extra member that is down": {arrange: func(s *simulator) { s.Members[1] = oldMember() },
			want: "`pgrun remove-node.yml -e host=old`"},
		"a database host that left the group": {
			arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Name = "pg1" },
			want:    "`pgrun remove-node.yml -t etcd -e host=pg1`; then run"},
		"an extra member without a name": {
			arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Name = "" },
			want:    "-e host=10.0.0.7`"},
		"an extra member with an odd name": {
			arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Name = "x; reboot" },
			want: `"x; reboot" (http://10.0.0.7:2380) is a member, but the inventory does not have it in the group etcd: ` +
				`it counts toward the quorum: bring "x; reboot" back into the inventory; ` +
				"or take it out of the cluster: `pgrun remove-node.yml -e host=name:55743a8413250385`"},
		"it is removed by its handle": {
			arrange: func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Name = "x; reboot" },
			given:   naming.Handle("x; reboot")},
		"an extra member with odd URLs": {arrange: func(s *simulator) {
			s.Members[1] = oldMember()
			s.Members[1].Name, s.Members[1].PeerURLs = "", []string{"http://10.0.0.7:2380#$(reboot)"}
		}, want: `the member at "http://10.0.0.7:2380#$(reboot)" ("http://10.0.0.7:2380#$(reboot)") is a member`},
		"an extra member, no quorum": {arrange: func(s *simulator) {
			s.Members[1] = oldMember()
			s.Member(
				"db3").Up = false
		}, want: "run `sudo systemctl start --no-block etcd` on db3"},
		"an extra member that is removed": {arrange: func(s *simulator) { s.Members[1] = oldMember() }, given: "old"},
		"two addresses were swapped": {arrange: func(s *simulator) {
			s.Members[1].Name, s.Members[2].Name = "db3",
				"db2"
		}, want: "the member at http://10.0.0.2:2380 is db3, but the inventory gives that address to host db2"},
		"one was renamed": {arrange: func(s *simulator) { s.Members[1].Name = "pg2" },
			want: "to rename pg2 after that, run `pgrun remove-node.yml -e host=pg2`; run `sudo mv "},
		"the cluster has another name": {host: func(h *fake.Host) {
			h.Put(configPath, "initial-cluster-token: prod\ndata-dir: /var/lib/etcd/prod\n")
			h.Put("/var/lib/etcd/prod/member/wal/0.wal", "log")
		}, want: `a member of the cluster "prod"`},
		"another name, its data moved": {host: func(h *fake.Host) {
			h.Put(configPath,
				"initial-cluster-token: prod\ndata-dir: /var/lib/etcd/prod\n")
		}},
		"the same name": {host: func(h *fake.Host) {
			h.Put(configPath, ownConfig)
			h.Put(walPath,
				walHead(1, 0xc1))
		}},
		"an extra member seen after a while": {arrange: func(s *simulator) {
			s.Members[1] = oldMember()
			comeUp(s,
				api.AnswerWithin/2)
		}, host: running, want: "old (http://10.0.0.7:2380) is a member"},
		"it never tells": {arrange: stopMembers, host: running, skipped: true},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			s := threeHealthy("db1")
			if c.arrange != nil {
				c.arrange(s)
			}
			h := bareHost("3.5.16-4")
			s.serveOn(h)
			if c.host != nil {
				c.host(h)
			}
			in := newInventory("")
			in.Hosts = append(in.Hosts, roletest.Host{Name: "pg1", Address: "10.0.0.7", Groups: []string{"postgres"}})
			in.Given = map[string]string{naming.Departing: c.given}
			target, steps := in.Target(t, "db1", Name, h, false)
			err := in.Action(t, "db1", Name, "check").Do(t.Context(), target)
			if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if skipped := strings.Contains(steps.String(), "skipped: members of etcd"); skipped != c.skipped {
				t.Errorf("skipped %v:\n%s", skipped, steps)
			}
			if len(s.Calls) > 0 || len(steps.Changed()) > 0 {
				t.Errorf("it changed something: %v\n%s", s.Calls, steps)
			}
		}))
	}
}

// In check mode too, a slow etcd is queried again.
func TestMembersOfASlowEtcdAreKnownInCheckMode(t *testing.T) {
	inBubble(func(t *testing.T) {
		s, h := threeHealthy("db1"), bareHost("3.5.16-4")
		s.Members[1] = oldMember()
		h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"})
		h.Handle("*", "http://*", func(modules.Request) (*modules.Response, error) {
			return nil, &neterr.NoAnswerError{Within: 4 * time.Second}
		})
		time.AfterFunc(api.AnswerWithin/2, func() { s.serveOn(h) })
		in := newInventory("")
		target, steps := in.Target(t, "db1", Name, h, true)
		err := in.Action(t, "db1", Name, "check").Do(t.Context(), target)
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), "old (http://10.0.0.7:2380) is a member") {
			t.Errorf("%v\n%s", err, steps)
		}
	})(t)
}

// comeUp makes all members respond only after a delay.
func comeUp(s *simulator, after time.Duration) {
	stopMembers(s)
	time.AfterFunc(after, func() {
		s.Locked(func() {
			for _, m := range s.Members {
				m.Up = m.ID != 97
			}
		})
	})
}

// A run without the action check refuses as well, and before it writes a file.
func TestApplyRefusesExtraMembers(t *testing.T) {
	for name, arrange := range map[string]func(*simulator){
		"an extra member": func(s *simulator) { s.Members[1] = oldMember(); s.Members[1].Up = true },
		"were swapped":    func(s *simulator) { s.Members[1].Name, s.Members[2].Name = "db3", "db2" },
	} {
		s := threeHealthy("db1")
		h := asMember(t, s, "")
		arrange(s)
		before := h.Content(configPath)
		steps, err := newInventory("log_level: warn").Apply(t, "db1", Name, h, false)
		if !runner.IsRefused(err) || h.Content(configPath) != before || len(steps.Changed()) > 0 {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
	}
}

func TestAnotherClusterNameCreatesNoDirectory(t *testing.T) {
	h := bareHost("3.5.16-4")
	threeHealthy("db1").serveOn(h)
	h.Put(configPath, "initial-cluster-token: prod\ndata-dir: /var/lib/etcd/prod\n")
	h.Put("/var/lib/etcd/prod/member/wal/0.wal", "log")
	_, err := newInventory("").Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "cluster.name cannot be changed") {
		t.Error(err)
	}
	if strings.Contains(h.Log(), "/var/lib/etcd/orders") {
		t.Errorf("a folder was made:\n%s", h.Log())
	}
}

// A member can register any URL, but pgrun does not follow it.
func TestOnlyInventoryHostsAreQueried(t *testing.T) {
	for _, address := range []string{"http://169.254.169.254:80", "http://127.0.0.1:9000", "http://localhost:2379", "http://10.9.9.9:2379", "http://10.0.0.2:2379/x?", "gopher://10.0.0.2:2379"} {
		s := threeHealthy("db1")
		s.Members[1].ClientURLs, s.Members[1].PeerURLs = []string{address}, []string{strings.Replace(address, "2379", "2380", 1)}
		s.Members[1].Name = "db2"
		var asked []string
		var mu sync.Mutex
		h := fake.New()
		h.Handle("*", "*", func(r modules.Request) (*modules.Response, error) {
			mu.Lock()
			asked = append(asked, r.URL)
			mu.Unlock()
			return s.Serve(r)
		})
		_ = newInventory("").Action(t, "db1", Name, "restart").Gate(t.Context(), newInventory("").Observer(t, "db1", Name, h))
		if slices.ContainsFunc(asked, func(url string) bool { return strings.HasPrefix(url, address) }) || len(asked) == 0 {
			t.Errorf("%s: asked %q", address, asked)
		}
	}
}

func stopMembers(s *simulator) {
	for _, m := range s.Members {
		m.Up = false
	}
}

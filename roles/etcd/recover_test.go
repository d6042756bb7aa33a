package etcd

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestChooseSource(t *testing.T) {
	for _, c := range []struct {
		survivors []survivor
		voters    int
		want      string // "" for a refusal
	}{
		{[]survivor{{"a", 7}, {"b", 9}}, 5, "b"},
		{[]survivor{{"a", 9}, {"b", 9}}, 4, "a"},
		{[]survivor{{"a", 7}, {"b", 9}}, 3, ""},
		{nil, 3, ""},
	} {
		if got, err := chooseSource(c.survivors, c.voters); got != c.want || runner.IsRefused(err) != (c.want == "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

// outage is db1 with its data, in a cluster of three that a test then breaks.
type outage struct {
	*simulator
	host      *fake.Host
	inventory roletest.Cluster
	isCheck   bool
	isTagged  bool
	commands  []string // those that force a cluster or move data
}

func newOutage() *outage {
	o := &outage{simulator: threeHealthy("db1"), host: bareHost("3.5.16-4"), inventory: newInventory("")}
	h := o.host
	h.AddUser("etcd", 106, "/var/lib/etcd", "/bin/false")
	h.Put(configPath, ownConfig)
	h.Put(walPath, walHead(1, o.ID))
	h.PutDir(runDir, modules.Root(0o755))
	for _, name := range []string{unit, forceNewUnit} {
		h.SetUnit(modules.Unit{Name: name, LoadState: "loaded", ActiveState: "active"})
	}
	h.Handle("*", "*", func(r modules.Request) (*modules.Response, error) {
		if u, _ := url.Parse(r.URL); u.Path == "/members/hashkv" {
			return &modules.Response{Status: 200, Body: []byte(`{"header":{"revision":7},"hash":1}`)}, nil
		}
		return o.Serve(r)
	})
	for _, program := range []string{"systemd-run", "mv"} {
		h.Answer(func(modules.Command) (string, error) {
			o.commands, o.Members = append(o.commands, program), o.Members[:1]
			return "", nil
		}, program)
	}
	return o
}

func (o *outage) loseTwo() {
	o.Member("db2").Up, o.Member("db3").Up, o.inventory.Failed = false, false, []string{"db2", "db3"}
}

func (o *outage) unlistTwo() {
	o.loseTwo()
	o.inventory.Hosts, o.inventory.Failed = o.inventory.Hosts[:1], nil
}

func (o *outage) runActions(t *testing.T, names ...string) error {
	role := o.inventory.Role(t, "db1", Name)
	target, _ := o.inventory.Target(t, "db1", Name, o.host, o.isCheck)
	target.Tagged = o.isTagged
	for _, name := range names {
		action, _ := runner.ActionOf(role, name)
		if err := action.Do(t.Context(), target); err != nil {
			return err
		}
	}
	return nil
}

func TestRecoverQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		arrange          func(*outage)
		command, refusal string
	}{
		"healthy":             {arrange: func(*outage) {}},
		"two are unreachable": {arrange: (*outage).loseTwo, command: "systemd-run"},
		"two are unlisted":    {arrange: (*outage).unlistTwo, command: "systemd-run"},
		"check mode":          {arrange: func(o *outage) { o.loseTwo(); o.isCheck = true }},
		"with tags":           {arrange: func(o *outage) { o.loseTwo(); o.isTagged = true }, refusal: "--skip-tags"},
		"an empty host":       {arrange: func(o *outage) { o.loseTwo(); o.host.Delete(walPath) }},
		"full, with a quorum": {arrange: func(o *outage) {
			o.inventory.Hosts, o.Members = o.inventory.Hosts[:1], o.Members[:1]
			o.host.Serve("GET", "http://10.0.0.1:2379/health", 503, `{"health":"false","reason":"ALARM NOSPACE"}`)
		}},
		"an unreachable one responds": {refusal: "db2 at 10.0.0.2:2379", arrange: func(o *outage) {
			o.loseTwo()
			o.host.Serve("*", "tcp://10.0.0.2:2379", 0, "")
		}},
		"an unlisted one responds": {refusal: "db3 at 10.0.0.3:2380", arrange: func(o *outage) {
			o.unlistTwo()
			o.host.Serve("*", "tcp://10.0.0.3:2380", 0, "")
		}},
		"the survivor is stopped": {refusal: "has data, but does not respond",
			arrange: func(o *outage) { o.loseTwo(); o.Member("db1").Up = false }},
		"removed by another survivor": {command: "mv", arrange: func(o *outage) { o.Members = o.Members[1:] }},
		"stopped, but still a member": {arrange: func(o *outage) { o.Member("db1").Up = false }},
		"unknown to another cluster":  {arrange: func(o *outage) { o.Members, o.ID = o.Members[1:], 0xc2 }},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			o := newOutage()
			c.arrange(o)
			err := o.runActions(t, lostquorum.Check, lostquorum.Force, lostquorum.SetAside)
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%v, want %q", err, c.refusal)
			}
			if !slices.Equal(o.commands, strings.Fields(c.command)) {
				t.Errorf("ran %q, want %q", o.commands, c.command)
			}
		}))
	}
}

func TestRefusalsWithoutAQuorumAdviseTheRecovery(t *testing.T) {
	for _, action := range []string{"check", "removable"} {
		for name, arrange := range map[string]func(*outage){"listed": (*outage).loseTwo, "unlisted": (*outage).unlistTwo} {
			t.Run(action+" "+name, inBubble(func(t *testing.T) {
				o := newOutage()
				arrange(o)
				o.inventory.Given = map[string]string{naming.Departing: "db3"}
				err := o.runActions(t, action)
				if !runner.IsRefused(err) || !strings.HasPrefix(err.Error(), "etcd has no quorum") ||
					!strings.Contains(err.Error(), "run `pgrun recover-quorum.yml -e consent=orders`") {
					t.Error(err)
				}
			}))
		}
	}
}

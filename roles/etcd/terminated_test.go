package etcd

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withReplacedInstance returns a cluster in which db3 is a new instance, while etcd has a member for the one at
// 10.0.0.7. db1 has joined before.
func withReplacedInstance(t *testing.T, former ...netip.Addr) (roletest.Cluster, *simulator, *fake.Host) {
	t.Helper()
	s, h := threeHealthy("db1"), bareHost("3.5.16-4")
	s.Members = s.Members[1:]
	s.serveOn(h)
	s.joinOnStart(h, "db1")
	c := newInventory("")
	target, steps := c.Target(t, "db1", Name, h, false)
	if err := c.Action(t, "db1", Name, "replace").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	*s.Member("db3"), s.Calls = *oldMember(), nil
	s.Member("old").Name = "db3"
	c.Unattended, c.Hosts[2].Former = true, former
	return c, s, h
}

func TestMembersRemoveWhatWasTerminated(t *testing.T) {
	there, elsewhere := netip.MustParseAddr("10.0.0.7"), netip.MustParseAddr("10.0.0.8")
	for name, test := range map[string]struct {
		former  netip.Addr
		arrange func(*simulator)
		removed bool
		refusal string
	}{
		"terminated":                  {there, func(*simulator) {}, true, ""},
		"terminated before it joined": {there, func(s *simulator) { s.Member("db3").Name = "" }, true, ""},
		"another one was terminated":  {elsewhere, func(*simulator) {}, false, ""},
		"it answers all the same": {there, func(s *simulator) { s.Member("db3").Up = true }, false,
			"refuses to remove it"},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			c, s, h := withReplacedInstance(t, test.former)
			test.arrange(s)
			steps, err := c.Apply(t, "db1", Name, h, false)
			if (err != nil) != (test.refusal != "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
				t.Errorf("%v, want %q\n%s", err, test.refusal, steps)
			}
			if removed := slices.Contains(s.Calls, "/v3/cluster/member/remove"); removed != test.removed {
				t.Errorf("removed: %t\n%s", removed, steps)
			}
		}))
	}
}

// Being unreachable proves nothing: the former instance may be stopped or partitioned.
func TestANewInstanceWaitsUntilItsNameIsFree(t *testing.T) {
	inBubble(func(t *testing.T) {
		s, h := threeHealthy("db1"), bareHost("3.5.16-4")
		s.Members[0] = oldMember()
		s.Members[0].Name = "db1"
		s.serveOn(h)
		s.joinOnStart(h, "db1")
		c := newInventory("")
		c.Unattended, c.Patience = true, time.Minute
		_, waited := c.Apply(t, "db1", Name, h, false)
		target, _ := c.Target(t, "db1", Name, h, false)
		for _, err := range []error{waited, c.Action(t, "db1", Name, "replace").Do(t.Context(), target)} {
			if err == nil {
				t.Fatal("it went on")
			}
			if !strings.Contains(err.Error(), "once EC2 reports its instance as terminated") || len(s.Calls) > 0 {
				t.Errorf("%v, after %v", err, s.Calls)
			}
		}
		time.AfterFunc(c.Patience/2, func() { s.Locked(func() { s.Members = s.Members[1:] }) })
		if steps, err := c.Apply(t, "db1", Name, h, false); err != nil {
			t.Errorf("%v\n%s", err, steps)
		}
	})(t)
}

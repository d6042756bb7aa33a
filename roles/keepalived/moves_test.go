package keepalived_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// Two balancers would hold the address if the holder's advertisements did not reach the other.
func TestANewBalancerAwaitsAnAdvertisement(t *testing.T) {
	for code, want := range map[int]string{0: "", 1: "another balancer has 10.0.0.20, but its VRRP advertisements do " +
		"not reach lb1"} {
		c, h := newBalancers("", shared, shared), newMachine(nil, nil)
		h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
		h.Answer(func(modules.Command) (string, error) {
			if code == 0 {
				return "", nil
			}
			return "", fake.Exit(code, "")
		}, "/usr/libexec/pgrun/pgrun", "__host", "vrrp-hear", "30", "4", "10.0.0.12")
		steps, err := c.Apply(t, "lb1", "keepalived", h, false)
		unit, _ := h.Unit(t.Context(), "keepalived")
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) || unit.Running() != (code == 0) {
			t.Errorf("exit %d: %v\n%s", code, err, steps)
		}
	}
}

// Two that have the address at once are told apart by their names.
func TestOnlyTheHolderIsCompared(t *testing.T) {
	for _, holds := range []bool{false, true} {
		c, h := newBalancers("", shared, shared), newMachine(nil, nil)
		if holds {
			setAddresses(h, "10.0.0.20")
		}
		alike, err := c.Action(t, "lb1", "keepalived", "restart").Alike(t.Context(), c.Observer(t, "lb1", "keepalived", h))
		if err != nil || len(alike) > 0 != holds {
			t.Errorf("holds %t: %v, %v", holds, alike, err)
		}
	}
}

// The holder of the address restarts last, after handing the address to another balancer.
func TestTheHolderHandsOver(t *testing.T) {
	for _, taken := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) { handOver(t, taken) })
	}
}

func handOver(t *testing.T, taken bool) {
	c, h := newBalancers("", shared, shared), newMachine(nil, nil)
	if steps, err := c.Apply(t, "lb1", "keepalived", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	setAddresses(h, "10.0.0.20")
	h.Serve("GET", "tcp://10.0.0.12:7000", 0, "")
	h.OnJob("keepalived", func(verb string) error {
		if verb == "stop" {
			setAddresses(h)
			if taken {
				h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
			}
		}
		return nil
	})
	h.Put("/etc/systemd/system/keepalived.service.d/pgrun.conf", "[Service]\nNice=1\n")
	h.ClearLog()
	restart := c.Action(t, "lb1", "keepalived", "restart")
	if rank, err := restart.Rank(t.Context(), c.Observer(t, "lb1", "keepalived", h)); err != nil || rank != 1 {
		t.Errorf("the holder's rank is %d, %v", rank, err)
	}
	target, steps := c.Target(t, "lb1", "keepalived", h, false)
	err := restart.Do(t.Context(), target)
	stopped, again := strings.Index(h.Log(), "job stop keepalived"), strings.LastIndex(h.Log(), "job start keepalived")
	if taken != (err == nil) || taken != strings.Contains(h.Log(), "job restart keepalived") || stopped < 0 || again < stopped {
		t.Errorf("taken %t: %v\n%s\n%s", taken, err, steps, h.Log())
	}
	if unit, _ := h.Unit(t.Context(), "keepalived"); !unit.Running() {
		t.Errorf("taken %t: keepalived is %s", taken, unit.ActiveState)
	}
}

package firewall_test

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// The host probes the neighbours that responded before, and ignores the rest. With --local that is the only check;
// without it, pgrun may use a different route than the other hosts.
func TestCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, reach := range []func(context.Context) error{nil, func(context.Context) error { return nil }} {
			cutOff(t, reach)
		}
	})
}

func cutOff(t *testing.T, reach func(context.Context) error) {
	const gone = "the new rules were rolled back: these were reachable from this host before, and no longer are: "
	for _, x := range []struct {
		name          string
		before, after string // the neighbours that do not respond
		want          string
	}{
		{"all answer", "", "", ""},
		{"db2 never answered", "[fd00::12]", "[fd00::12]", ""},
		{"nobody answered", "10.0.0.1 [fd00::12] 10.1.0.21 10.1.0.22", "10.0.0.1 [fd00::12] 10.1.0.21 10.1.0.22", ""},
		{"db2 is gone", "", "[fd00::12]", gone + "db2"},
		{"the gateway is gone", "[fd00::12]", "10.0.0.1 [fd00::12]", gone + "the gateway 10.0.0.1"},
		{"one of several gateways is gone", "", "fe80::2", gone + "the gateway fe80::2"},
	} {
		c := newCluster(on)
		c.Reach = reach
		h, k := newMachine()
		unreachable := func(who string) bool {
			now := x.before
			if k.table != "" {
				now = x.after
			}
			return slices.Contains(strings.Fields(now), who)
		}
		simulateNeighbours(h, unreachable)
		steps, err := applyRole(t, c, h)
		if x.want == "" && (err != nil || k.table == "") || x.want != "" && (err == nil || err.Error() != x.want || k.table != "") {
			t.Errorf("%s, local %t: %v\n%s\n%s", x.name, reach == nil, err, steps, k.table)
		}
	}
}

// simulateNeighbours simulates the gateway and the other hosts, some of which do not respond.
func simulateNeighbours(h *fake.Host, unreachable func(who string) bool) {
	h.Say(`[{"dst":"default","gateway":"10.0.0.1","dev":"eth0"}]`, "ip", "-4")
	h.Say(`[{"dst":"default","nexthops":[{"gateway":"fe80::1","dev":"eth0"},{"gateway":"fe80::2","dev":"eth1"}]}]`, "ip", "-6")
	h.Answer(func(c modules.Command) (string, error) {
		if unreachable(c.Argv[len(c.Argv)-1]) {
			return "", fake.Exit(1, "")
		}
		return "", nil
	}, "ping")
	h.Handle("GET", "tcp://*", func(r modules.Request) (*modules.Response, error) {
		address := strings.TrimPrefix(r.URL, "tcp://")
		if unreachable(address[:strings.LastIndex(address, ":")]) {
			return nil, &neterr.NoAnswerError{Within: r.Deadline}
		}
		return nil, syscall.ECONNREFUSED
	})
}

// All hosts test the same rules at about the same time. A host whose peers are cut off by their own new rules would
// otherwise find nothing wrong with its own.
func TestOthersTryRulesToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(on)
		h, k := newMachine()
		begun := time.Now()
		simulateNeighbours(h, func(who string) bool {
			return who != "10.0.0.1" && (k.table != "" || time.Since(begun) < 5*time.Second)
		})
		if steps, err := applyRole(t, c, h); err == nil || !strings.HasSuffix(err.Error(), "no longer are: db2, lb1, lb2") ||
			k.table != "" {
			t.Errorf("%v\n%s\n%s", err, steps, k.table)
		}
	})
}

package keepalived_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// Even if no other balancer takes over, the services run afterwards and new connections are no longer held.
func TestEvacuation(t *testing.T) {
	const moved = "job stop keepalived,job start keepalived"
	for _, x := range []struct {
		sessions string
		taken    bool
		want     string
	}{
		{"", true, "nft -f," + moved + ",nft -f"},
		{"", false, "nft -f," + moved + ",nft -f"},
		{"ESTAB\n", false, "nft -f,systemctl stop haproxy," + moved + ",systemctl start haproxy,nft -f"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, h := newBalancers("", shared, shared), newMachine(nil, nil)
			if _, err := c.Apply(t, "lb1", "keepalived", h, false); err != nil {
				t.Fatal(err)
			}
			setAddresses(h, "10.0.0.20")
			h.Install(fake.Package{Name: "nftables", Version: "1"})
			h.Say(x.sessions, "ss")
			h.Say("", "nft")
			h.Say("", "systemctl")
			h.Serve("GET", "tcp://10.0.0.12:7000", 0, "")
			if x.taken {
				h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
			}
			h.OnJob("keepalived", func(string) error { setAddresses(h); return nil })
			h.ClearLog()
			target, _ := c.Target(t, "lb1", "keepalived", h, false)
			err := c.Role(t, "lb1", "keepalived").(runner.Evacuator).Evacuation().Do(t.Context(), target)
			got := regexp.MustCompile(`nft -f|(job|systemctl) \w+ \w+`).FindAllString(h.Log(), -1)
			if (err == nil) != x.taken || strings.Join(got, ",") != x.want {
				t.Errorf("%+v: %q, %v", x, got, err)
			}
		})
	}
}

func TestRestartOfTheOnlyBalancerIsALongerOutage(t *testing.T) {
	for want, sections := range map[time.Duration][]string{time.Second: {shared, shared}, 5 * time.Second: {shared}} {
		c, h := newBalancers("", sections...), newMachine(nil, nil)
		if _, err := c.Apply(t, "lb1", "keepalived", h, false); err != nil {
			t.Fatal(err)
		}
		h.Put("/etc/systemd/system/keepalived.service.d/pgrun.conf", "[Service]\nNice=1\n")
		target, steps := c.Target(t, "lb1", "keepalived", h, true)
		if err := c.Action(t, "lb1", "keepalived", "restart").Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		if plan := steps.Planned(); len(plan) != 1 || plan[0].Gap != want {
			t.Errorf("%d balancers: %v, want %s", len(sections), plan, want)
		}
	}
}

package haproxy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// runAction carries out what an action does, and returns what it did to the machine.
func runAction(t *testing.T, c roletest.Cluster, b *balancer, name string) string {
	t.Helper()
	before := len(b.Log())
	target, steps := c.Target(t, "lb1", "haproxy", b, false)
	if err := c.Action(t, "lb1", "haproxy", name).Do(t.Context(), target); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, steps)
	}
	return b.Log()[before:]
}

func dueReason(t *testing.T, c roletest.Cluster, b *balancer, name string) string {
	t.Helper()
	why, err := c.Action(t, "lb1", "haproxy", name).Due(t.Context(), c.Observer(t, "lb1", "haproxy", b))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return why
}

func TestUpgrade(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	if why := dueReason(t, c, b, "upgrade"); why != "" {
		t.Errorf("an upgrade to the same version is due: %s", why)
	}
	b.offer("3.0.11-2")
	if why := dueReason(t, c, b, "upgrade"); !strings.Contains(why, "haproxy is 3.0.11-1, not 3.0.11-2") {
		t.Errorf("the upgrade is due: %q", why)
	}
	if done := runAction(t, c, b, "download"); !strings.Contains(done, "--download-only") || b.installed() != "3.0.11-1" {
		t.Errorf("the download did\n%s", done)
	}
	done := runAction(t, c, b, "upgrade")
	if !strings.Contains(done, "job reload haproxy.service") || strings.Contains(done, "job restart") || b.running != "3.0.11-2" {
		t.Errorf("the upgrade to %s did\n%s", b.running, done)
	}
	if why := dueReason(t, c, b, "upgrade"); why != "" {
		t.Errorf("after the upgrade another is due: %s", why)
	}
}

func TestBalancersCompareAndReport(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	b.offer("3.0.11-2")
	offer, err := c.Action(t, "lb1", "haproxy", "download").Alike(t.Context(), c.Observer(t, "lb1", "haproxy", b))
	if err != nil || offer["haproxy"] != "3.0.11" {
		t.Errorf("on offer: %v, %v", offer, err)
	}
	target, steps := c.Target(t, "lb1", "haproxy", b, false)
	if err := c.Action(t, "lb1", "haproxy", "upgrade").Do(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(steps.Reports()); got != "[{HAProxy 3.0.11-1 -> 3.0.11-2 0s}]" {
		t.Errorf("reports %s", got)
	}
}

func TestPublishedDataOfABalancer(t *testing.T) {
	for section, want := range map[string]string{
		"":                                      "10.0.0.101:5000 [5000 5001 5002 5003 7000] 2",
		"bind: [10.0.0.100]\nwrites_port: 6000": "10.0.0.100:6000 [6000 5001 5002 5003 7000] 2",
		"bind: [10.0.0.100, 10.0.0.101]\nreplicas_port: 0": "10.0.0.101:5000 [5000 5002 5003 7000] 2",
	} {
		view, _ := newCluster(section, "").View(t, "lb1", "haproxy")
		balancer := view.Group("balancers")[0]
		endpoint, _ := balancer.Door(runner.DoorWrites)
		var ports []int
		for _, p := range balancer.Ports() {
			ports = append(ports, p.Number)
		}
		if got := fmt.Sprintf("%s:%d %v %d", endpoint.Address, endpoint.Port, ports, len(balancer.Doors(runner.DoorWrites))+
			len(balancer.Doors(runner.DoorReads))); got != want {
			t.Errorf("%q: others know %s, want %s", section, got, want)
		}
	}
}

func TestAnUpgradeThatWasCutShortIsFinished(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	b.running = "3.0.10-9"
	if why := dueReason(t, c, b, "upgrade"); why != "3.0.10-9 runs, 3.0.11-1 is installed" {
		t.Errorf("the upgrade is due: %q", why)
	}
	if runAction(t, c, b, "upgrade"); b.running != "3.0.11-1" {
		t.Errorf("%s runs", b.running)
	}
}

func TestRestart(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	if why := dueReason(t, c, b, "restart"); why != "" {
		t.Errorf("a restart is due: %s", why)
	}
	b.Put("/etc/systemd/system/haproxy.service.d/pgrun.conf", "[Service]\nLimitNOFILE=7\n")
	if why := dueReason(t, c, b, "restart"); !strings.Contains(why, "pgrun.conf changed") {
		t.Errorf("the restart is due: %q", why)
	}
	if done := runAction(t, c, b, "restart"); !strings.Contains(done, "job restart haproxy.service") {
		t.Errorf("the restart did\n%s", done)
	}
	if why := dueReason(t, c, b, "restart"); why != "" {
		t.Errorf("after the restart another is due: %s", why)
	}
}

func TestReady(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	if done := runAction(t, c, b, "ready"); done != "" {
		t.Errorf("looking did\n%s", done)
	}
	b.states = "DOWN DOWN DOWN"
	target, _ := c.Target(t, "lb1", "haproxy", b, false)
	err := c.Action(t, "lb1", "haproxy", "ready").Do(t.Context(), target)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "0 servers of the writes port are up") {
		t.Errorf("the error is %v", err)
	}
}

// The only balancer crashes and is started again at once: clients could only wait for it.
func TestADrillKillsTheBalancer(t *testing.T) {
	for kill, want := range map[string]string{"balancer": "it is a balancer", "leader": ""} {
		c, b := newCluster("", "", "", ""), newBalancer()
		applyRole(t, c, b, false)
		b.Say("", "systemd-run")
		b.Say("", "systemctl")
		c.Given = map[string]string{"kill": kill}
		if why := dueReason(t, c, b, platform.ActionStrike); why != want {
			t.Errorf("--kill %s: %q", kill, why)
		}
		if done := runAction(t, c, b, platform.ActionStrike); !strings.Contains(done, "--signal=KILL haproxy.service") ||
			strings.Contains(done, "job stop") {
			t.Errorf("it did\n%s", done)
		}
	}
}

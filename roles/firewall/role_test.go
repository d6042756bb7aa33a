package firewall_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestApply(t *testing.T) {
	c := newCluster(on + "\nallow: [{port: 9100, networks: [10.9.0.0/16]}, {port: 161, protocol: udp, networks: " +
		"['::/0', 10.9.0.7/32]}]")
	h, k := newMachine()
	steps, err := applyRole(t, c, h)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "apply", steps.String())
	for range 2 {
		if steps, err = applyRole(t, c, h); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("the second run: %v\n%s", err, steps)
		}
		if steps, err = runAction(t, c, h, "tighten", false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("nothing is to be closed: %v\n%s", err, steps)
		}
		// As the host boots.
		k.load(h.Content("/etc/pgrun-firewall.nft"))
	}
}

// Before the first rules, the operator reads what they will close.
func TestWhatTheFirstRulesClose(t *testing.T) {
	h, _ := newMachine()
	h.Put("/proc/net/tcp", "head\n"+
		"   0: 00000000:0016 00000000:0000 0A 0:0 0:0 0 0 0 1 1\n"+ // sshd
		"   1: 00000000:1538 00000000:0000 0A 0:0 0:0 0 0 0 2 1\n"+ // PostgreSQL
		"   2: 0100007F:0019 00000000:0000 0A 0:0 0:0 0 0 0 3 1\n"+
		"   3: 00000000:238C 00000000:0000 0A 0:0 0:0 0 0 0 4 1\n")
	c := newCluster(on)
	for run, want := range []string{"listens: 9100. If", ""} {
		steps, err := runAction(t, c, h, "check", false)
		if got := strings.Join(steps.Warnings(), "\n"); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("run %d: %v, %q", run, err, got)
		}
		if _, err := applyRole(t, c, h); err != nil {
			t.Fatal(err)
		}
	}
}

// statsd is a role of somebody else's, with a port of UDP.
type statsd struct{}

func (*statsd) Validate(*runner.View) {}

func (*statsd) Apply(context.Context, *runner.Target) error { return nil }

func (*statsd) Claims(*runner.View) runner.Claims {
	return runner.Claims{Ports: []runner.Port{{Number: 8125, Protocol: "udp", What: "statsd", Groups: []string{"balancers"}}}}
}

func TestAPortOfUDP(t *testing.T) {
	c := newCluster(on)
	c.Registry = append(c.Registry, runner.Entry{Name: "statsd", New: func() runner.Role { return &statsd{} }})
	h, k := newMachine()
	if steps, err := applyRole(t, c, h); err != nil ||
		!strings.Contains(k.table, `ip saddr { 10.1.0.21, 10.1.0.22 } udp dport 8125 accept comment "statsd"`) {
		t.Errorf("%v\n%s\n%s", err, steps, k.table)
	}
}

func TestABalancer(t *testing.T) {
	h, _ := newMachine()
	if steps, err := newCluster(on+"\nssh_networks: [203.0.113.0/24, 'fd00::/8']").Apply(t, "lb1", "firewall", h,
		false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "balancer", h.Content("/etc/pgrun-firewall.nft"))
}

func TestCheckModeShowsTheRulesOnce(t *testing.T) {
	c := newCluster(on)
	h, _ := newMachine()
	h.ClearLog()
	target, steps := c.Target(t, "db1", "firewall", h, true)
	err := errors.Join(c.Role(t, "db1", "firewall").Apply(t.Context(), target), c.Action(t, "db1", "firewall", "tighten").Do(t.Context(), target))
	if err != nil || strings.Count(steps.String(), "changed: firewall") != 2 || strings.Count(steps.String(), "unchanged: firewall") != 1 ||
		!strings.Contains(steps.String(), `+		ip saddr { 10.1.0.21, 10.1.0.22 } tcp dport 2379 accept comment "etcd for its clients"`) {
		t.Errorf("%v\n%s", err, steps)
	}
	if h.Log() != "" {
		t.Errorf("it did\n%s", h.Log())
	}
}

// Services may listen on their old ports until they have restarted.
func TestOldPortsCloseLast(t *testing.T) {
	c := newCluster(on)
	h, k := newMachine()
	if _, err := applyRole(t, c, h); err != nil {
		t.Fatal(err)
	}
	for i := range c.Hosts {
		c.Hosts[i].Sections["patroni"] = "rest_port: 8009"
	}
	for _, step := range []struct {
		name string
		do   func() (*roletest.Steps, error)
		old  bool
	}{
		{"apply", func() (*roletest.Steps, error) { return applyRole(t, c, h) }, true},
		{"tighten", func() (*roletest.Steps, error) { return runAction(t, c, h, "tighten", false) }, false},
	} {
		if steps, err := step.do(); err != nil || !strings.Contains(k.table, "dport 8009 ") || strings.Contains(k.table, "dport 8008 ") != step.old ||
			strings.Contains(h.Content("/etc/pgrun-firewall.nft"), "# From before.") != step.old {
			t.Errorf("%s: %v\n%s\n%s", step.name, err, steps, k.table)
		}
	}
	if steps, err := applyRole(t, c, h); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the next run: %v\n%s", err, steps)
	}
}

func TestWhatSomebodyChangedIsRepaired(t *testing.T) {
	c := newCluster(on)
	h, k := newMachine()
	if _, err := applyRole(t, c, h); err != nil {
		t.Fatal(err)
	}
	wanted, file := k.table, h.Content("/etc/pgrun-firewall.nft")
	for name, spoil := range map[string]func(){
		"a rule":       func() { k.table += `tcp dport 1 accept comment "mine"` + "\n" },
		"flushed":      func() { k.table = "" },
		"the file":     func() { h.Put("/etc/pgrun-firewall.nft", file+"\t\ttcp dport 1 accept comment \"mine\"\n") },
		"a rule in it": func() { h.Put("/etc/pgrun-firewall.nft", strings.Replace(file, " 22 ", " 23 ", 1)) },
	} {
		spoil()
		if steps, err := applyRole(t, c, h); err != nil || k.table != wanted || h.Content("/etc/pgrun-firewall.nft") != file {
			t.Errorf("%s: %v\n%s\n%s", name, err, steps, k.table)
		}
	}
}

func TestTurnedOff(t *testing.T) {
	h, k := newMachine()
	if _, err := applyRole(t, newCluster(on), h); err != nil {
		t.Fatal(err)
	}
	h.OnJob("pgrun-firewall", func(verb string) error {
		if verb == "stop" {
			k.table = ""
		}
		return nil
	})
	for range 2 {
		steps, err := applyRole(t, newCluster("enabled: false"), h)
		if err != nil || k.table != "" || h.Content("/etc/pgrun-firewall.nft") != "" {
			t.Errorf("%v\n%s\n%s", err, steps, k.table)
		}
	}
}

// Without a section pgrun leaves a host as it is, but refuses one that has the firewall: its rules would block services
// added later.
func TestASectionThatWasTakenOut(t *testing.T) {
	h, _ := newMachine()
	if steps, err := applyRole(t, newCluster(""), h); err != nil || len(steps.List()) > 0 {
		t.Errorf("%v\n%s", err, steps)
	}
	view, _ := newCluster("").View(t, "db1", "firewall")
	for _, action := range []string{"check", "tighten"} {
		if runner.WantsAction(newCluster("").Role(t, "db1", "firewall"), action, view) {
			t.Errorf("%s is wanted without a word in the inventory", action)
		}
	}
	if _, err := applyRole(t, newCluster(on), h); err != nil {
		t.Fatal(err)
	}
	h.ClearLog()
	if _, err := applyRole(t, newCluster(""), h); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "db1 has pgrun's firewall") || h.Log() != "" {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

func TestValidate(t *testing.T) {
	for section, want := range map[string][]string{
		on: nil,
		"allow: [{port: 9100, networks: [10.0.0.0/8]}]": {"enabled: is missing"},
		on + "\nallow: [{port: 9100}]":                  {"allow[0].networks: lists no networks"},
		on + "\nallow: [{port: 0, protocol: sctp, networks: ['::/0']}]": {"allow[0].port: 0 is not a port",
			`allow[0].protocol: "sctp"`},
		on + "\nssh_networks: [10.0.0.1/8, '::ffff:10.0.0.0/104']": {"ssh_networks[0]: 10.0.0.1/8 has " +
			"host bits set: use 10.0.0.0/8, or 10.0.0.1/32", "ssh_networks[1]: ::ffff:10.0.0.0/104 is an IPv4 network"},
		on + "\nallow: [{port: 1, networks: [0.0.0.0/0]}]\nssh_networks: ['::1/128']": nil,
	} {
		got := newCluster(section).Validate(t, "db1", "firewall").Lines()
		if len(got) != len(want) || !slices.EqualFunc(got, want, func(got, want string) bool { return strings.HasPrefix(got, "problem: "+want) }) {
			t.Errorf("%s:\n%s", section, strings.Join(got, "\n"))
		}
	}
}

// A container may have no packet filter. That is seen before anything is changed.
func TestAKernelThatRefuses(t *testing.T) {
	h, _ := newMachine()
	h.Answer(func(modules.Command) (string, error) {
		return "", &modules.ExitError{Code: 1, Stderr: "netlink: Error: cache initialization failed: Operation not permitted"}
	}, "nft")
	if _, err := runAction(t, newCluster(on), h, "check", false); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "NET_ADMIN") {
		t.Error(err)
	}
}

package firewall_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const rollbackTimer = "pgrun-firewall-undo.timer"

// The timer runs whenever rules are in effect that nobody has confirmed.
func TestTheTimerCoversUnconfirmedRules(t *testing.T) {
	c := newCluster(on)
	h, k := newMachine()
	reached := 0
	c.Reach = func(ctx context.Context) error {
		reached++
		timer, err := h.Unit(ctx, rollbackTimer)
		if trial := reached == 2; err != nil || timer.Running() != trial || (k.table != "") != trial || h.Content("/etc/pgrun-firewall.nft") != "" {
			t.Errorf("connection %d: timer %s, rules %q", reached, timer.ActiveState, k.table)
		}
		return nil
	}
	if steps, err := applyRole(t, c, h); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if timer, _ := h.Unit(t.Context(), rollbackTimer); reached != 2 || timer.Running() {
		t.Errorf("%d connections, timer %s", reached, timer.ActiveState)
	}
}

// Rules that lock the operator out are rolled back.
func TestRulesThatLockOutAreRolledBack(t *testing.T) {
	for name, begin := range map[string]func(c *fake.Host, k *kernel){
		"the first rules": func(*fake.Host, *kernel) {},
		"other rules": func(h *fake.Host, _ *kernel) {
			if _, err := applyRole(t, newCluster(on+"\nallow: [{port: 9100, networks: [10.9.0.0/16]}]"), h); err != nil {
				t.Fatal(err)
			}
		},
	} {
		h, k := newMachine()
		begin(h, k)
		before, file := k.table, h.Content("/etc/pgrun-firewall.nft")
		c := newCluster(on + "\nallow: [{port: 9101, networks: [10.9.0.0/16]}]")
		c.Reach = func(context.Context) error {
			if k.table == before {
				return nil
			}
			return errors.New("no route to host")
		}
		steps, err := applyRole(t, c, h)
		if err == nil || !strings.HasPrefix(err.Error(), "the new rules were rolled back: pgrun could not connect to this "+
			"host any more: no route to host") {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
		if timer, _ := h.Unit(t.Context(), rollbackTimer); k.table != before ||
			h.Content("/etc/pgrun-firewall.nft") != file || timer.Running() {
			t.Errorf("%s: timer %s\n%s", name, timer.ActiveState, k.table)
		}
	}
}

func TestWithoutASecondConnectionNothingChanges(t *testing.T) {
	c := newCluster(on)
	h, k := newMachine()
	c.Reach = func(context.Context) error { return errors.New("the login was refused") }
	if _, err := applyRole(t, c, h); err == nil || !strings.Contains(err.Error(),
		"Nothing was changed: the login was refused") || k.table != "" || strings.Contains(h.Log(), "systemd-run") {
		t.Errorf("%v\n%s", err, k.table)
	}
}

// A killed run has left unconfirmed rules, and the next run begins within the minute.
func TestARunAfterOneThatWasKilled(t *testing.T) {
	h, k := newMachine()
	h.PutDir("/run/pgrun", modules.Root(0o755))
	h.Put("/run/pgrun/firewall-before.nft", "table inet pgrun\ndelete table inet pgrun\nold\n")
	h.SetUnit(modules.Unit{Name: rollbackTimer, ActiveState: "active"})
	k.table = "unconfirmed\n"
	c := newCluster(on)
	c.Reach = func(context.Context) error {
		if k.table == "old\n" {
			t.Error("the old rules were not to return before the new ones are tried")
		}
		return nil
	}
	if steps, err := applyRole(t, c, h); err != nil || !strings.Contains(k.table, "dport 2379 ") {
		t.Errorf("%v\n%s\n%s", err, steps, k.table)
	}
	if got := h.Content("/run/pgrun/firewall-before.nft"); !strings.HasSuffix(got, "\nold\n") {
		t.Errorf("a lost connection would bring back\n%s", got)
	}
}

// simulateKilledRun leaves a host as a run does that is killed while its rules are unconfirmed.
func simulateKilledRun(h *fake.Host, k *kernel, trial string) {
	h.PutDir("/run/pgrun", modules.Root(0o755))
	h.Put("/run/pgrun/firewall-before.nft", "table inet pgrun\ndelete table inet pgrun\n"+k.table)
	h.SetUnit(modules.Unit{Name: rollbackTimer, ActiveState: "active"})
	k.table = trial
}

// The run after one that was killed does not close the ports on which services still listen.
func TestARunAfterOneThatWasKilledKeepsOldPorts(t *testing.T) {
	c := newCluster(on)
	h, k := newMachine()
	if _, err := applyRole(t, c, h); err != nil {
		t.Fatal(err)
	}
	for i := range c.Hosts {
		c.Hosts[i].Sections["patroni"] = "rest_port: 8009"
	}
	simulateKilledRun(h, k, k.table+"tcp dport 8009 accept comment \"Patroni\"\n")
	if steps, err := applyRole(t, c, h); err != nil || !strings.Contains(k.table, "dport 8008 ") ||
		!strings.Contains(k.table, "dport 8009 ") {
		t.Errorf("%v\n%s\n%s", err, steps, k.table)
	}
}

// A firewall that is turned off stays off: no timer of a run that was killed brings it back.
func TestOffWhileRulesAreUnconfirmed(t *testing.T) {
	h, k := newMachine()
	if _, err := applyRole(t, newCluster(on), h); err != nil {
		t.Fatal(err)
	}
	simulateKilledRun(h, k, "unconfirmed\n")
	h.OnJob("pgrun-firewall.service", func(verb string) error {
		if verb == "stop" {
			k.table = ""
		}
		return nil
	})
	steps, err := applyRole(t, newCluster("enabled: false"), h)
	if timer, _ := h.Unit(t.Context(), rollbackTimer); err != nil || timer.Running() || k.table != "" {
		t.Errorf("%v, timer %s\n%s\n%s", err, timer.ActiveState, steps, k.table)
	}
}

// A confirmation that comes after the timer has rolled back is rejected.
func TestTooLate(t *testing.T) {
	h, k := newMachine()
	h.OnJob(rollbackTimer, func(string) error { return errors.New("unit not loaded") })
	if _, err := applyRole(t, newCluster(on), h); err == nil || !strings.Contains(err.Error(),
		"the host has rolled the new rules back") || h.Content("/etc/pgrun-firewall.nft") != "" {
		t.Errorf("%v\n%s", err, k.table)
	}
}

// With --local nobody connects from outside. Where the operator did not come by SSH either,
// as with cloud-init, nothing shows that the networks are right.
func TestLocal(t *testing.T) {
	for _, test := range []struct {
		name, section string
		ssh, warned   bool
	}{
		{"everybody may come", on, false, false},
		{"from a network that is inside", on + "\nssh_networks: [203.0.113.0/24]", true, false},
		{"nobody came", on + "\nssh_networks: [198.51.100.0/24]", false, true},
	} {
		c := newCluster(test.section)
		c.Reach = nil
		h, k := newMachine()
		if !test.ssh {
			h.Put("/proc/800/environ", "")
			h.Put("/proc/800/status", "PPid:\t0\n")
		}
		steps, err := applyRole(t, c, h)
		warnings := strings.Join(steps.Warnings(), "\n")
		if err != nil || !strings.Contains(k.table, "dport 22 ") ||
			strings.Contains(warnings, "Make sure that your address is in one of those networks") != test.warned {
			t.Errorf("%s: %v, warned %q\n%s", test.name, err, warnings, k.table)
		}
	}
}

// The operator's own address must be inside, and the port that the run came by too.
func TestOwnConnection(t *testing.T) {
	h, _ := newMachine()
	_, err := runAction(t, newCluster(on+"\nssh_networks: [10.0.0.0/8]"), h, "check", false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(),
		"would close the port of your own connection: db1 sees your connection coming from 203.0.113.5") {
		t.Error(err)
	}
	for _, section := range []string{on, on + "\nssh_networks: [203.0.113.5/32]"} {
		if steps, err := runAction(t, newCluster(section), h, "check", false); err != nil || h.Log() != "" {
			t.Errorf("%s: %v\n%s", section, err, steps)
		}
	}
}

// sshd does not report its ports, and the run does not use SSH: any rule could be wrong.
func TestUnknownPort(t *testing.T) {
	h, _ := newMachine()
	h.Put("/proc/800/environ", "")
	h.Put("/proc/800/status", "PPid:\t0\n")
	h.Fail(255, "Missing privilege separation directory: /run/sshd", "sshd", "-T")
	h.Fail(1, "unknown option -- G", "sshd", "-G")
	if _, err := runAction(t, newCluster(on), h, "check", false); err == nil ||
		!strings.Contains(err.Error(), "cannot determine sshd's ports") {
		t.Error(err)
	}
	h.Say("listenaddress 10.0.0.11:2022\n", "sshd", "-G")
	if steps, err := runAction(t, newCluster(on), h, "check", false); err != nil {
		t.Errorf("%v\n%s", err, steps)
	}
}

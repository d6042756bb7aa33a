package os

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const servers = "time_servers: [ntp1.example.com, 10.0.0.9]"

// An existing time daemon is kept; chrony is installed only if there is none.
func TestTimeServers(t *testing.T) {
	for running, want := range map[string][2]string{
		"systemd-timesyncd": {"/etc/systemd/timesyncd.conf.d/pgrun.conf", "[Time]\nNTP=ntp1.example.com 10.0.0.9\n"},
		"chrony":            {"/etc/chrony/sources.d/pgrun.sources", "server ntp1.example.com iburst prefer\nserver 10.0.0.9 iburst prefer\n"},
		"":                  {"/etc/chrony/sources.d/pgrun.sources", "server ntp1.example.com iburst prefer\nserver 10.0.0.9 iburst prefer\n"},
	} {
		h := newMachine()
		h.Offer(fake.Package{Name: "chrony", Version: "4.6", Units: []string{"chrony"}})
		if running != "" {
			h.Install(fake.Package{Name: running, Version: "1", Units: []string{running}})
			h.SetUnit(modules.Unit{Name: running, ActiveState: "active", UnitFileState: "enabled"})
		}
		steps, err := newInventory(servers).Apply(t, "db1", Name, h, false)
		if err != nil || !strings.HasSuffix(h.Content(want[0]), want[1]) {
			t.Errorf("%q: %v\n%s", running, err, steps)
		}
		isChrony, changes := want[0] == chronySources, 3
		if isChrony {
			changes = 6
		}
		if strings.HasSuffix(h.Content(chronyConfig), "\nauthselectmode ignore\n") != isChrony {
			t.Errorf("%q: unreachable NTS servers must not keep chrony from the others\n%s", running, steps)
		}
		if strings.Contains(h.Log(), "apt-get") != (running == "") {
			t.Errorf("%q: packages\n%s", running, h.Log())
		}
		if steps, err = newInventory(servers).Apply(t, "db1", Name, h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("%q, the second run: %v\n%s", running, err, steps)
		}
		if steps, err = newInventory("").Apply(t, "db1", Name, h, false); err != nil || h.Content(want[0]) != "" ||
			h.Content(chronyConfig) != "" || len(steps.Changed()) != changes {
			t.Errorf("%q, without servers: %v\n%s", running, err, steps)
		}
	}
}

// Another program may have come since, or an earlier run may have ended before the restart.
func TestServersAreForgottenInTheEnd(t *testing.T) {
	const file = "/etc/systemd/timesyncd.conf.d/pgrun.conf"
	h := newMachine()
	h.Put(file, "# Written by pgrun.\n[Time]\nNTP=ntp1.example.com\n")
	if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil || h.Content(file) != "" ||
		strings.Contains(h.Log(), "timesyncd.service") {
		t.Errorf("without the program: %v\n%s", err, steps)
	}
	h.Install(fake.Package{Name: "systemd-timesyncd", Version: "1", Units: []string{"systemd-timesyncd"}})
	h.SetUnit(modules.Unit{Name: "systemd-timesyncd", ActiveState: "active", UnitFileState: "enabled"})
	if steps, err := newInventory(servers).Apply(t, "db1", Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	h.Put(file, "# Written by pgrun.\n") // here it ended
	h.ClearLog()
	if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil || h.Content(file) != "" ||
		!strings.Contains(h.Log(), "job restart systemd-timesyncd.service") {
		t.Errorf("after an interrupted run: %v\n%s\n%s", err, steps, h.Log())
	}
}

func TestOtherClocksAreLeft(t *testing.T) {
	h := newMachine()
	h.SetUnit(modules.Unit{Name: "ntpsec", ActiveState: "active"})
	steps, err := newInventory(servers).Apply(t, "db1", Name, h, false)
	if err != nil || !strings.Contains(steps.String(), "skipped: time servers (ntpsec.service sets the clock") {
		t.Errorf("%v\n%s", err, steps)
	}
	c := newInventory(servers)
	c.Hosts[0].Facts = runner.Facts{OS: "debian", Codename: "trixie", Container: true, Memory: 4 << 30}
	steps, err = c.Apply(t, "db1", Name, newMachine(), false)
	if err != nil || !strings.Contains(steps.String(), "skipped: time servers (a container uses its machine's clock") {
		t.Errorf("%v\n%s", err, steps)
	}
}

func TestAMaskWithoutItsPackageIsNoTimesyncd(t *testing.T) {
	h := newMachine()
	h.Offer(fake.Package{Name: "chrony", Version: "4.6", Units: []string{"chrony"}})
	h.SetUnit(modules.Unit{Name: "systemd-timesyncd", LoadState: "masked", UnitFileState: "masked"})
	if steps, err := newInventory(servers).Apply(t, "db1", Name, h, false); err != nil || h.Content(chronySources) == "" {
		t.Errorf("%v\n%s", err, steps)
	}
}

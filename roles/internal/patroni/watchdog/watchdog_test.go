package watchdog_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const device = "/dev/watchdog"

func newTarget(t *testing.T, h *fake.Host, container bool) (*runner.Target, *roletest.Steps) {
	facts := runner.Facts{OS: "debian", Codename: "trixie", Container: container}
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}, Facts: facts},
	}}
	return c.Target(t, "db1", "patroni", h, false)
}

// softdogHost has a watchdog module. modprobe creates the device, and udev sets its owner.
func softdogHost() *fake.Host {
	h := fake.New()
	h.PutDir("/etc/udev/rules.d", modules.Root(0o755))
	h.Say("filename: /lib/modules/softdog.ko\n", "modinfo", "softdog")
	h.OnJob("pgrun-watchdog", func(verb string) error {
		if verb == "start" {
			addDevice(h, "postgres", "Software Watchdog")
		}
		return nil
	})
	return h
}

func addDevice(h *fake.Host, owner, identity string) {
	h.Put(device, "", modules.Attributes{Owner: owner, Group: "root", Mode: 0o600})
	h.Put("/sys/class/watchdog/watchdog0/identity", identity+"\n")
}

func TestAWatchdogForPostgres(t *testing.T) {
	for name, c := range map[string]struct {
		arrange   func(h *fake.Host)
		container bool
		identity  string
		softdog   bool
	}{
		"the kernel's": {func(*fake.Host) {}, false, "Software Watchdog", true},
		"the host's":   {func(h *fake.Host) { addDevice(h, "root", "iTCO_wdt") }, false, "iTCO_wdt", false},
		"no module":    {func(h *fake.Host) { h.Fail(1, "not found", "modinfo") }, false, "", false},
		"no way out": {func(h *fake.Host) {
			addDevice(h, "root", "ipmi")
			h.Put("/sys/class/watchdog/watchdog0/nowayout", "1\n")
		}, false, "", false},
		"a container": {func(*fake.Host) {}, true, "", false},
	} {
		h := softdogHost()
		h.Put("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\npostgres:x:100:100::/var/lib/postgresql:/bin/bash\n")
		c.arrange(h)
		asked := watchdog.Asked{Mode: watchdog.Automatic, Device: device}
		for run := range 2 {
			on, steps := newTarget(t, h, c.container)
			if err := asked.Ensure(t.Context(), on); err != nil || run == 1 && len(steps.Changed()) > 0 {
				t.Errorf("%s, run %d: %v\n%s", name, run, err, steps)
			}
			if got := asked.Identity(t.Context(), h); got != c.identity || strings.Contains(h.Log(), "job start pgrun-watchdog") != c.softdog {
				t.Errorf("%s: identity %q\n%s", name, got, h.Log())
			}
			if c.identity == "" && (!strings.Contains(steps.String(), "skipped: watchdog") || h.Log() != "") || (c.identity == "" && run == 0) != (len(steps.Warnings()) == 1) {
				t.Errorf("%s:\n%s%s%q", name, steps, h.Log(), steps.Warnings())
			}
			h.Put(conf.Path, "")
		}
	}
}

func runPatroni(h *fake.Host, open ...string) {
	h.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active", InvocationID: "1", MainPID: 700})
	h.PutDir("/proc/700/fd", modules.Root(0o500))
	for i, to := range open {
		h.PutLink("/proc/700/fd/"+string(rune('0'+i)), to)
	}
}

// A leader without a watchdog steps down as soon as one is required.
func TestARequiredWatchdogThatIsNotThere(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(h *fake.Host)
		leads   bool
		want    string
	}{
		"a new host": {func(*fake.Host) {}, false, ""},
		"no module": {func(h *fake.Host) { h.Fail(1, "not found", "modinfo") }, false,
			"db1 would never become the leader: there is no /dev/watchdog, and no module"},
		"an unarmed replica": {func(h *fake.Host) { runPatroni(h, "/dev/null") }, false, ""},
		"an unarmed leader": {func(h *fake.Host) { runPatroni(h, "/dev/null") }, true,
			"the leader db1 runs without a watchdog: Patroni would step down at once"},
		"an armed leader": {func(h *fake.Host) { runPatroni(h, "/dev/null", device) }, true, ""},
	} {
		h := softdogHost()
		c.arrange(h)
		on, _ := newTarget(t, h, false)
		err := watchdog.Asked{Mode: watchdog.Required, Device: device}.Refuse(t.Context(), on.Observer, func() bool { return c.leads })
		if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALeaderThatDoesNotUseItsWatchdog(t *testing.T) {
	for _, armed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			h := softdogHost()
			addDevice(h, "postgres", "Software Watchdog")
			runPatroni(h, map[bool]string{true: device, false: "/dev/null"}[armed])
			on, steps := newTarget(t, h, false)
			if err := (watchdog.Asked{Mode: watchdog.Automatic, Device: device}).Verify(t.Context(), on, 10*time.Second); err != nil || armed != (len(steps.Warnings()) == 0) {
				t.Errorf("armed %t: %v, %q", armed, err, steps.Warnings())
			}
		})
	}
}

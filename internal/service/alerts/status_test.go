package alerts_test

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/roletest"
)

// condition is what an alert fires on, and what the status of a role must then show.
type condition struct {
	role, want string
	cause      func(*fake.Host)
}

const psql = "/usr/lib/postgresql/17/bin/psql"

func serveLeader(h *fake.Host, isRestartPending bool) {
	h.Serve("GET", "http*", 200,
		fmt.Sprintf(`{"state": "running", "role": "primary", "pending_restart": %t}`, isRestartPending))
}

func putRestoreTest(h *fake.Host, daysAgo int) {
	h.Put("/var/lib/pgbackrest/trial.json", fmt.Sprintf(`{"ended": %d}`, time.Now().AddDate(0, 0, -daysAgo).Unix()))
}

// conditions has the alerts that status shows as a note or a fact, rather than as a fault.
var conditions = map[string]condition{
	"WatchdogNotArmed": {"patroni", "db1 runs without its watchdog", func(h *fake.Host) {
		h.Put("/dev/watchdog", "", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o600})
	}},
	"SlotRetainsWAL": {"patroni", "the slot feed on db1 retains", func(h *fake.Host) {
		h.Say(`{"slots": [{"name": "feed", "retained": 6, "left": 5}]}`, psql)
	}},
	"ClockOff":       {"patroni", "differ by 4 s", func(h *fake.Host) { h.Say(`{"clockahead": 4}`, psql) }},
	"RestartPending": {"patroni", "{restart due yes}", func(h *fake.Host) { serveLeader(h, true) }},
	"ClockNotSynchronized": {"preflight", "no time server sets the clock of db1", func(h *fake.Host) {
		h.Say("no\n", "timedatectl")
	}},
	"OlderKernel": {"preflight", "although it has 6.1.0-18-amd64", func(h *fake.Host) {
		h.Put("/boot/vmlinuz-6.1.0-18-amd64", "")
	}},
	"BackupNotVerified": {"pgbackrest", "none has passed on db1", func(h *fake.Host) { putRestoreTest(h, 16) }},
}

// newLeader returns a host that has none of the conditions.
func newLeader() *fake.Host {
	h := fake.New()
	h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	h.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active", UnitFileState: "enabled"})
	serveLeader(h, false)
	h.Say("{}", psql)
	h.Say(`[{"name": "orders", "status": {"code": 0}, "backup": [{"label": "20000101-000000F", "type": "full"}]}]`,
		"pgbackrest", "info")
	putRestoreTest(h, 14)
	return h
}

// readStatus returns the facts and notes of a role, in a cluster without a monitor host.
func readStatus(t *testing.T, role string, h *fake.Host) string {
	c := roletest.Cluster{Name: "orders", Registry: roles.Registry(), Hosts: []roletest.Host{{
		Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres", "backup"},
		Sections: map[string]string{"cluster": "{name: orders, postgres_version: 17}"},
	}}}
	o := c.Observer(t, "db1", role, h)
	o.Facts.Kernel, o.Facts.Container = "6.1.0-9-amd64", false
	status, err := c.Action(t, "db1", role, "status").Show(t.Context(), o) // the host is incomplete, so parts fail
	return fmt.Sprint(roletest.Facts(status), status.Notes, err)
}

func TestStatusShowsTheAlertsThatAreNoFaults(t *testing.T) {
	for name, c := range conditions {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newLeader()
				if got := readStatus(t, c.role, h); strings.Contains(got, c.want) {
					t.Errorf("without the condition: %s", got)
				}
				c.cause(h)
				if got := readStatus(t, c.role, h); !strings.Contains(got, c.want) {
					t.Errorf("got %s, want %q", got, c.want)
				}
			})
		})
	}
}

// A cluster may have no monitor host, so status must know all that needs none.
func TestStatusKnowsEveryAlert(t *testing.T) {
	notes := maps.Clone(conditions)
	reasons := map[string]string{
		"RestoreGap":            "it compares with yesterday; a gap after the last backup is archive-gap",
		"RunFailed":             "it is about a past run, which pgrun history lists",
		"AlertsNotSent":         "it is a rate of Alertmanager, which runs only on a monitor host",
		"MetricsFileUnreadable": "it is about the exporter, which runs only for a monitor host",
		"DiskNotSeen":           "it is about the exporter's rights; status reads the disks as root",
	}
	c := alerts.Cluster{
		Name: "orders", Backed: true, BackupMaxAge: time.Hour, BackupHosts: []string{"backup1"},
		Shared: []alerts.Shared{{Address: netip.MustParseAddr("10.0.0.20")}},
	}
	for _, a := range c.All() {
		_, isNote := notes[a.Name]
		if isFault := len(fault.OfAlert(a.Name)) > 0; isFault == (isNote || reasons[a.Name] != "") {
			t.Errorf("%s needs either codes in fault.OfAlert, or a condition or a reason here", a.Name)
		}
		delete(notes, a.Name)
		delete(reasons, a.Name)
	}
	if len(notes)+len(reasons) > 0 {
		t.Errorf("these alerts do not exist: %v %v", notes, reasons)
	}
}

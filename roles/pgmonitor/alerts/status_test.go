package alerts_test

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
)

// A cluster may have no monitor host, so status must know all that needs none.
func TestStatusKnowsEveryAlert(t *testing.T) {
	notes := map[string]struct{ file, words string }{
		"WatchdogNotArmed":     {"internal/status/outlook/server.go", "runs without its watchdog"},
		"SlotRetainsWAL":       {"internal/status/outlook/server.go", "gone or far behind"},
		"ClockOff":             {"internal/status/outlook/server.go", "the clocks of"},
		"ClockNotSynchronized": {"preflight/notes.go", "no time server"},
		"OlderKernel":          {"preflight/notes.go", "runs the kernel"},
		"RestartPending":       {"patroni/status.go", "FactRestartDue"},
		"BackupNotVerified":    {"internal/status/backupstatus/backups.go", "none has passed"},
	}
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
		note, isNote := notes[a.Name]
		if isFault := len(fault.OfAlert(a.Name)) > 0; isFault == (isNote || reasons[a.Name] != "") {
			t.Errorf("%s needs either codes in fault.OfAlert, or a note or a reason here", a.Name)
		}
		if source, _ := os.ReadFile("../../" + note.file); !strings.Contains(string(source), note.words) {
			t.Errorf("%s: roles/%s no longer has %q", a.Name, note.file, note.words)
		}
		delete(notes, a.Name)
		delete(reasons, a.Name)
	}
	if len(notes)+len(reasons) > 0 {
		t.Errorf("these alerts do not exist: %v %v", notes, reasons)
	}
}

package pgbouncer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// unitJobs are those that changed what runs, in order.
func unitJobs(h *fake.Host) string {
	return strings.Join(slices.DeleteFunc(strings.Split(h.Log(), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "job ") || !strings.Contains(line, "start ") && !strings.Contains(line, "stop ")
	}), ", ")
}

// The port stays open: each process is back before the next one restarts. A manual restart of the first does not affect
// the others.
func TestProcessesRestartOneByOne(t *testing.T) {
	for _, byHand := range []bool{false, true} {
		c, h := withProcesses(t, 3, ""), newBalancer()
		runSite(t, c, h, false)
		h.Put("/var/lib/dpkg/info/pgbouncer.md5sums", "1.25")
		if byHand {
			if err := h.Job(t.Context(), "pgbouncer.service", "restart"); err != nil {
				t.Fatal(err)
			}
		}
		h.ClearLog()
		if _, due := runSite(t, c, h, true); due != "/var/lib/dpkg/info/pgbouncer.md5sums changed since PgBouncer started" {
			t.Errorf("by hand %t: due because of %q", byHand, due)
		}
		if got := unitJobs(h); got != "job restart pgbouncer.service, job restart pgbouncer-process@2.service, job "+
			"restart pgbouncer-process@3.service" {
			t.Errorf("by hand %t: %s", byHand, got)
		}
		if changed, due := runSite(t, c, h, false); changed > 0 || due != "" || countRunning(h) != 3 {
			t.Errorf("by hand %t, once more: %d steps, due because of %q, %d run", byHand, changed, due, countRunning(h))
		}
	}
}

// A process in a crash loop has no socket directory most of the time.
func TestASurplusProcessThatCrashesEnds(t *testing.T) {
	c, h := withProcesses(t, 3, ""), newBalancer()
	runSite(t, c, h, false)
	h.Delete("/run/pgbouncer-process-3")
	h.SetUnit(modules.Unit{Name: sibling(3), UnitFileState: "static", ActiveState: "activating", SubState: "auto-restart"})
	for _, host := range c.Hosts {
		host.Sections["pgbouncer"] = fmt.Sprintf("{%s, pool_mode: transaction, processes: 2}", password)
	}
	h.ClearLog()
	runSite(t, c, h, true)
	if got := unitJobs(h); got != "job stop pgbouncer-process@3.service, job restart pgbouncer.service" {
		t.Error(got)
	}
}

// The first process was to become the only one, and stopped before the pending restart. It cannot bind the port while
// another process holds it.
func TestTheOnlyProcessGetsThePort(t *testing.T) {
	c, h := withProcesses(t, 2, ""), newBalancer()
	runSite(t, c, h, false)
	for _, host := range c.Hosts {
		host.Sections["pgbouncer"] = "{pool_mode: transaction, " + password + "}"
	}
	runSite(t, c, h, false)
	h.SetUnit(modules.Unit{Name: "pgbouncer.service", LoadState: "loaded", UnitFileState: "enabled", ActiveState: "failed"})
	h.ClearLog()
	runSite(t, c, h, false)
	if got := unitJobs(h); got != "job stop pgbouncer-process@2.service, job start pgbouncer.service" {
		t.Error(got)
	}
	if changed, due := runSite(t, c, h, false); changed > 0 || due != "" || countRunning(h) != 1 {
		t.Errorf("once more: %d steps, due because of %q, %d run", changed, due, countRunning(h))
	}
}

// The others read their files again when the first does.
func TestARepairedConfigurationIsRead(t *testing.T) {
	c, h := withProcesses(t, 2, ""), newBalancer()
	runSite(t, c, h, false)
	h.Put("/etc/pgbouncer/process-2.ini", "")
	h.ClearLog()
	if _, due := runSite(t, c, h, false); due != "" || !strings.Contains(h.Log(), "job reload pgbouncer.service") {
		t.Errorf("due because of %q\n%s", due, h.Log())
	}
}

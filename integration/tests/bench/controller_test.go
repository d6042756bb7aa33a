//go:build bench

package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// benchController measures the controller's CPU time in a run without changes. It alternates runs on one host and on
// three, to separate the fixed cost (startup, parsing, hashing the binary) from the cost per database host. Other
// programs on this machine are not counted.
func benchController(t *testing.T, f resultTable, c *harness.Cluster) {
	var one, three, all []usage
	for range rounds {
		one = append(one, measureNoOpRun(t, c, 1, "site.yml", "-l", "db1"))
		three = append(three, measureNoOpRun(t, c, 3, "site.yml", "-l", "db1,db2,db3"))
		all = append(all, measureNoOpRun(t, c, len(c.Hosts), "site.yml"))
	}
	each := (medianCPU(three) - medianCPU(one)) / 2
	f.checkAtMost(t, "controller, CPU for each database host", "%.1f ms", each, 25)
	f.checkAtMost(t, "  and for the run itself", "%.1f ms", medianCPU(one)-each, 150)
	f.addRow(fmt.Sprintf("  both, %d hosts: total, and per host", len(c.Hosts)),
		fmt.Sprintf("%.1f ms, %.1f ms", medianCPU(all), medianCPU(all)/float64(len(c.Hosts))), "")
	f.addRow("controller, total memory", fmt.Sprintf("%.1f MB", all[0].memory), "")
}

// measureNoOpRun returns the resource usage of one run without changes. It samples memory while the process runs,
// because the kernel's maxrss starts at the parent's value.
func measureNoOpRun(t *testing.T, c *harness.Cluster, hosts int, playbook string, args ...string) usage {
	t.Helper()
	p := harness.Start(t.Context(), t, append([]string{playbook, "-i", c.Inventory(), "--output", "json"}, args...)...)
	var u usage
	ended, looked := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(looked)
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			u.memory = max(u.memory, peakRSS(fmt.Sprintf("/proc/%d", p.Cmd.Process.Pid)))
			select {
			case <-ended:
				return
			case <-tick.C:
			}
		}
	}()
	r := p.Wait(t).WantUnchanged(t, hosts)
	close(ended)
	<-looked
	u.cpu = (r.State.UserTime() + r.State.SystemTime()).Seconds()
	return u
}

// medianCPU returns the median CPU time in milliseconds.
func medianCPU(all []usage) float64 {
	slices.SortFunc(all, func(a, b usage) int { return int((a.cpu - b.cpu) * 1e6) })
	return all[len(all)/2].cpu * 1000
}

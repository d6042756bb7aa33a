//go:build bench

package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// controller tells what a second run costs the controller by itself (its start, the input, the hash of its binary), and for each
// database host more: from runs on one host and on three, in turns. The CPU of the other programs here is not in it.
func controller(t *testing.T, f figures, c *harness.Cluster) {
	var one, three, all []usage
	for range rounds {
		one = append(one, measureNoOpRun(t, c, 1, "site.yml", "-l", "db1"))
		three = append(three, measureNoOpRun(t, c, 3, "site.yml", "-l", "db1,db2,db3"))
		all = append(all, measureNoOpRun(t, c, len(c.Hosts), "site.yml"))
	}
	each := (cpu(three) - cpu(one)) / 2
	f.atMost(t, "controller, CPU for each database host", "%.1f ms", each, 10)
	f.atMost(t, "  and for the run itself", "%.1f ms", cpu(one)-each, 20)
	f.line(fmt.Sprintf("  both, %d hosts: in all, and by the number of hosts", len(c.Hosts)),
		fmt.Sprintf("%.1f ms, %.1f ms", cpu(all), cpu(all)/float64(len(c.Hosts))), "")
	f.line("controller, memory in all", fmt.Sprintf("%.1f MB", all[0].memory), "")
}

// measureNoOpRun returns what one run that has nothing to do took. The kernel's own figure for memory begins with that
// of whoever starts a process: this one is looked at while it runs.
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
			u.memory = max(u.memory, highWater(fmt.Sprintf("/proc/%d", p.Cmd.Process.Pid)))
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

// cpu is the median, in milliseconds.
func cpu(all []usage) float64 {
	slices.SortFunc(all, func(a, b usage) int { return int((a.cpu - b.cpu) * 1e6) })
	return all[len(all)/2].cpu * 1000
}

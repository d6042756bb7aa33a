//go:build bench

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const fewTasks = `- hosts: all
  become: true
  gather_facts: false
  tasks:
    - file: {path: /etc/bench, state: directory, mode: "0755"}
    - copy: {dest: /etc/bench/name, content: "{{ inventory_hostname }}\n", mode: "0644"}
    - lineinfile: {path: /etc/bench/settings, line: enabled, create: true, mode: "0644"}
`

// TestBenchFleet times a few tasks that change nothing on many hosts, and measures the controller's memory per host.
func TestBenchFleet(t *testing.T) {
	const fleet = 40
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	config := lab.Config{Name: "bench-fleet", Bare: true}
	for i := range fleet {
		config.Hosts = append(config.Hosts, fmt.Sprint("web", i+1))
	}
	c := harness.StartLab(t, config)
	playbook := filepath.Join(c.Dir, "tasks.yml")
	harness.WriteFile(t, playbook, fewTasks)
	run := func() harness.Result { return harness.Run(t, playbook, "-i", c.Inventory(), "--output", "json") }
	run().Want(t, 0)
	var baseline, ours []time.Duration
	for range rounds {
		baseline = append(baseline, c.TimeSSHLogins(t))
		ours = append(ours, run().WantUnchanged(t, fleet).Took)
	}
	f.addRow(fmt.Sprintf("ssh host sudo -n true, %d hosts in parallel", fleet), formatSpread(baseline), "baseline")
	f.addRow("three tasks that change nothing", formatSpread(ours), "")
	f.checkAtMost(t, "  the tasks, ratio to the baseline (medians)", "%.2f", durationRatio(median(ours), median(baseline)),
		1.2)
	one, all := measureNoOpRun(t, c, 1, playbook, "-l", "web1"), measureNoOpRun(t, c, fleet, playbook)
	f.checkAtMost(t, "controller, memory for each host", "%.2f MB", (all.memory-one.memory)/(fleet-1), 0.5)
}

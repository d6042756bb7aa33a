package command

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// settled is a role that finds nothing to do, step by step, as the roles do in
// a second run.
type settled struct{}

func (*settled) Validate(*runner.View) {}

func (*settled) Publish(*runner.View) any { return map[string]int{"port": 5432} }

func (*settled) Apply(ctx context.Context, t *runner.Target) error {
	for n := range 15 {
		if err := t.Ensure(ctx, modules.Func{Name: fmt.Sprintf("file /etc/settled/%d.conf", n),
			Find: simulateCheck}); err != nil {
			return err
		}
	}
	return nil
}

// simulateCheck takes as long as checking a real machine. It simulates load, and does not wait for anything.
func simulateCheck(context.Context, modules.Reader) (*modules.Change, error) {
	time.Sleep(3 * time.Millisecond)
	return nil, nil
}

func (*settled) TakeTurn(ctx context.Context, _ *runner.Target, _ modules.Host, _ string, _ int,
) (context.Context, runner.Turn, error) {
	return ctx, runner.Turn{Confirm: func(context.Context) error { return nil }, Release: func() {}}, nil
}

func (*settled) Actions() []runner.Action {
	return append(consentActions(), []runner.Action{{
		Name: "restart", OneByOne: true,
		Due: func(context.Context, *runner.Observer) (string, error) { return "", nil },
	}, {Name: "interrupt", Do: interruptWrites}, {Name: "status", Show: showLostData}}...)
}

type clusterName struct {
	Name string `yaml:"name" placement:"cluster"`
}

func (*clusterName) Validate(*runner.View) {}

func (*clusterName) Apply(context.Context, *runner.Target) error { return nil }

func settledRegistry() runner.Registry {
	return runner.Registry{
		{Name: "cluster", New: func() runner.Role { return &clusterName{} }},
		{Name: "settled", New: func() runner.Role { return &settled{} }},
	}
}

// settledPlaybook has as many plays as a database host has in site.yml: three
// with 45 steps in all, and four with actions that are not due.
const settledPlaybook = `
- {hosts: all, roles: [cluster, settled]}
- {hosts: all, roles: [settled]}
- {hosts: all, roles: [{role: settled, action: restart}]}
- {hosts: all, roles: [{role: settled, action: restart}]}
- {hosts: all, roles: [settled]}
- {hosts: all, roles: [{role: settled, action: restart}]}
- {hosts: all, roles: [{role: settled, action: restart}]}
`

// cost is what one run of the whole command took.
type cost struct{ cpu, memory float64 } // ms, MB at most

// runConverge runs the command line in a separate process, so that its cost excludes the simulated hosts.
func (h *hosts) runConverge() cost {
	h.t.Helper()
	h.writeFile("site.yml", settledPlaybook)
	cmd := exec.CommandContext(h.t.Context(), "pgrun-settled", filepath.Join(h.dir, "site.yml"), "-i",
		filepath.Join(h.dir, "inventory.yml"))
	out, err := cmd.CombinedOutput()
	found := regexp.MustCompile(`VmHWM:\s*([0-9]+) kB`).FindSubmatch(out)
	if err != nil || !strings.Contains(string(out), "nothing to change") || found == nil {
		h.t.Fatalf("%v\n%.2000s", err, out)
	}
	kb, _ := strconv.ParseFloat(string(found[1]), 64) // the pattern matches only digits
	state := cmd.ProcessState
	return cost{cpu: (state.UserTime() + state.SystemTime()).Seconds() * 1000, memory: kb / 1024}
}

// printPeakMemory prints this process's peak memory. The figure that the kernel gives the parent would include the
// parent's own memory.
func printPeakMemory() {
	status, _ := os.ReadFile("/proc/self/status") // the caller notices if the figure is missing
	fmt.Fprintf(os.Stderr, "%s", status)
}

// TestWholeCommandOverSSH goes all the way, from the command line to the worker.
func TestWholeCommandOverSSH(t *testing.T) {
	newHosts(t, settledRegistry(), 7).runConverge()
}

// BenchmarkFleet measures the controller's fixed and per-host cost of a second run, by alternating runs on few and on
// many hosts.
func BenchmarkFleet(b *testing.B) {
	const few = 9
	for _, many := range []int{200, 1000} {
		b.Run(fmt.Sprintf("hosts=%d", many), func(b *testing.B) {
			small, large := newHosts(b, settledRegistry(), few), newHosts(b, settledRegistry(), many)
			var little, much []cost
			for b.Loop() {
				little, much = append(little, small.runConverge()), append(much, large.runConverge())
			}
			l, m := medianCost(little), medianCost(much)
			each := cost{cpu: (m.cpu - l.cpu) / float64(many-few), memory: (m.memory - l.memory) / float64(many-few)}
			b.ReportMetric(l.cpu-few*each.cpu, "cpu-ms-own")
			b.ReportMetric(each.cpu, "cpu-ms/host")
			b.ReportMetric(m.memory, "MB")
			b.ReportMetric(each.memory, "MB/host")
		})
	}
}

// medianCost returns the median of each figure.
func medianCost(all []cost) cost {
	of := func(figure func(cost) float64) float64 {
		list := make([]float64, len(all))
		for i, c := range all {
			list[i] = figure(c)
		}
		slices.Sort(list)
		return list[len(list)/2]
	}
	return cost{cpu: of(func(c cost) float64 { return c.cpu }), memory: of(func(c cost) float64 { return c.memory })}
}

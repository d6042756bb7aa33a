package majorupgrade_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/procedure/majorupgrade"
	"github.com/pgrun/pgrun/runner"
)

// run is a playbook run. As in a real one, a host that fails leaves the run, and the others continue.
type run struct {
	world   *world
	given   map[string]string
	check   bool
	limit   runner.OutageLimit
	outage  time.Duration // the longest one in the plan
	stopAt  int           // the controller is killed before this action, counted from 1
	actions int
	ended   bool
	failed  []string
	offered []string
	memory  map[string]*majorupgrade.Run
	targets map[string]*runner.Target
	output  strings.Builder // failures, warnings, reports and the plan
}

// relay is the engine of one host in a run.
type relay struct {
	runner.Engine
	run  *run
	host string
}

func (r relay) Warn(text advice.Text) { fmt.Fprintf(&r.run.output, "%s warns: %s\n", r.host, text) }
func (r relay) Report(text advice.Text, _ time.Duration) {
	fmt.Fprintf(&r.run.output, "%s: %s\n", r.host, text)
}
func (r relay) Plan(text advice.Text, outage time.Duration) {
	r.run.outage = max(r.run.outage, outage)
	r.Report(text, 0)
}
func (r relay) ReportValues(text advice.Text, gap time.Duration, _ runner.Values) {
	r.Report(text, gap)
}

func (r relay) EndRun()              { r.run.ended = true }
func (r relay) Offer(files []string) { r.run.offered = files }

func (r relay) Fetch(_ context.Context, host string, number int) ([]byte, error) {
	<-time.After(r.run.world.relayDelay)
	return []byte(r.run.world.member(host).Content(r.run.offered[number])), nil
}

// runPlaybook runs Patroni's actions of a built-in playbook, in its order.
func (w *world) runPlaybook(playbook string, r *run) *run {
	r.world, r.memory, r.targets = w, map[string]*majorupgrade.Run{}, map[string]*runner.Target{}
	text, err := os.ReadFile("../../../../playbooks/" + playbook)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, play := range strings.Split(string(text), "- name:")[1:] {
		for _, entry := range strings.Split(play, "{role: patroni, action: ")[1:] {
			if r.actions++; r.actions == r.stopAt {
				return r
			}
			r.runAction(entry[:strings.IndexAny(entry, ",}")])
			if len(r.failed) > 0 && strings.Contains(play, "any_errors_fatal") {
				return r
			}
		}
		if r.ended {
			break
		}
	}
	return r
}

func (w *world) runUpgrade(given ...string) *run {
	r := &run{given: map[string]string{"consent": "orders"}}
	for _, name := range given {
		r.given[name] = "true"
	}
	return w.runPlaybook("major-upgrade.yml", r)
}

func (w *world) rollBack() *run {
	w.setVersion(15, "")
	return w.runPlaybook("major-upgrade-undo.yml", &run{given: map[string]string{"consent": "orders"}})
}

func (r *run) runAction(action string) {
	failed := slices.Clone(r.failed)
	for _, m := range r.world.members {
		if slices.Contains(failed, m.name) {
			continue
		}
		if r.targets[m.name] == nil {
			c := r.world.cluster
			target, steps := c.Target(r.world.t, m.name, "patroni", m.Host, r.check)
			r.targets[m.name] = runner.NewTarget(target.Observer, relay{steps, r, m.name}, r.check, c.Patience)
		}
		target, actions := r.targets[m.name], r.newUpgrade(m).Actions()
		target.Given, target.Failed, target.MaxOutage = r.given, failed, r.limit
		do := actions[slices.IndexFunc(actions, func(a runner.Action) bool { return a.Name == action })].Do
		if err := do(r.world.t.Context(), target); err != nil {
			r.failed = append(r.failed, m.name)
			fmt.Fprintf(&r.output, "%s fails at %s: %v\n", m.name, action, err)
		}
	}
}

func (r *run) newUpgrade(m *machine) majorupgrade.Upgrade {
	if r.memory[m.name] == nil {
		r.memory[m.name] = &majorupgrade.Run{}
	}
	u := r.world.section
	u.Run, u.LongestTransaction = r.memory[m.name], 60
	u.Member = member.Member{Namespace: "/service", Gate: func(v *runner.View) health.Gate {
		return health.Gate{Members: member.Names(v)}
	}}
	u.Configure = func(_ context.Context, t *runner.Target) error {
		m.Put(conf.Path, member.Paths(t.View).Data)
		return nil
	}
	return u
}

func (r *run) expectSuccess() *run {
	r.world.t.Helper()
	if len(r.failed) > 0 {
		r.world.t.Fatalf("the run has failed:\n%s", &r.output)
	}
	return r
}

func (r *run) expectOutput(phrases ...string) *run {
	r.world.t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(r.output.String(), phrase) {
			r.world.t.Errorf("the run does not report %q:\n%s", phrase, &r.output)
		}
	}
	return r
}

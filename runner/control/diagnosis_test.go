package control

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// patient is a role whose status has the findings of a test.
type patient struct {
	findings map[string][]runner.Finding // by host
	heals    bool                        // the findings are reported only once
	reported *atomic.Bool
}

func (*patient) Validate(*runner.View) {}

func (*patient) Apply(context.Context, *runner.Target) error { return errors.New("timed out") }

func (p *patient) Actions() []runner.Action {
	return []runner.Action{{Name: "status", Show: func(_ context.Context, o *runner.Observer) (s runner.Status, _ error) {
		if found := p.findings[o.Host.Name]; len(found) > 0 && (!p.reported.Swap(true) || !p.heals) {
			s.AddFindings(found...)
		}
		return s, nil
	}}}
}

func TestEveryRunEndsWithTheDiagnosis(t *testing.T) {
	const hosts = `postgres:
  vars: {cluster: {name: orders}}
  hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}}
`
	const change, fail = "{role: thing, action: change}", "patient"
	effect := runner.Finding{Layer: runner.LayerReplication, Broken: true, Hosts: []string{"db2"},
		Problem: advice.Problem{What: advice.Say("effect")}}
	broken := map[string][]runner.Finding{"db1": {effect}, "db2": {{Layer: runner.LayerEtcd,
		Problem: advice.Problem{What: advice.Say("cause")}}}}
	effect.Settles = time.Minute
	for name, c := range map[string]struct {
		patient
		role, limit, want string
		check             bool
	}{
		"healthy": {role: change, want: "map[] "},
		"broken":  {patient: patient{findings: broken}, role: change, want: "map[refused:true] status cause, status effect"},
		"failed":  {patient: patient{findings: broken}, role: fail, want: "map[failed:true] status cause, status effect"},
		"limited": {patient: patient{findings: broken}, role: change, limit: "db1", want: "map[] warning effect"},
		"checked": {patient: patient{findings: broken}, role: change, check: true, want: "map[] "},
		"minor": {
			patient: patient{findings: map[string][]runner.Finding{"db2": {runner.Finding{}.With("minor")}}},
			role:    change, want: "map[] warning minor",
		},
		"passing": {
			patient: patient{findings: map[string][]runner.Finding{"db1": {effect}}, heals: true}, role: change, want: "map[] ",
		},
	} {
		l := newLab(t)
		c.reported = &atomic.Bool{}
		l.more = runner.Registry{{Name: "patient", Group: "postgres", New: func() runner.Role { p := c.patient; return &p }}}
		summary, problems := l.run(hosts, "- {hosts: db1, roles: ["+c.role+"]}", func(o *Options) {
			o.Playbook.Plays[0].BuiltIn, o.Limit, o.Check, o.Patience = true, c.limit, c.check, time.Minute
		})
		var reported []string
		for _, e := range l.events {
			if e.Step == platform.StepDiagnosis && e.Role == "patient" {
				what, _, hasCommand := strings.Cut(e.Why, ": read the logs with `pgrun logs -l db")
				if reported = append(reported, e.Event+" "+what); !hasCommand {
					t.Errorf("%s: no command in %q", name, e.Why)
				}
			}
		}
		if got := fmt.Sprint(summary.Kinds, " ", strings.Join(reported, ", "), problems); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// holder is a role whose host has the virtual IP.
type holder struct{ patient }

func (*holder) Actions() []runner.Action {
	return []runner.Action{{Name: "status", Show: func(context.Context, *runner.Observer) (s runner.Status, _ error) {
		record.Add(&s, observed.VirtualIP{Held: true})
		return s, nil
	}}}
}

func TestAVirtualIPOnTwoHostsIsAFault(t *testing.T) {
	const hosts = "postgres: {hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}}}"
	for limit, want := range map[string]int{"db1,db2": 1, "db1": 0} {
		l := newLab(t)
		l.more = runner.Registry{{Name: "holder", Group: "postgres", New: func() runner.Role { return &holder{} }}}
		l.run(hosts, "- {hosts: db1, roles: [{role: thing, action: change}]}", func(o *Options) {
			o.Playbook.Plays[0].BuiltIn, o.Limit, o.Patience = true, limit, time.Millisecond
		})
		got := 0
		for _, e := range l.events {
			if e.Event == runner.EventWarning && strings.HasPrefix(e.Why, "db1 and db2 each have the virtual IP") {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: %d warnings, want %d", limit, got, want)
		}
	}
}

// Package stopstart stops, starts and destroys a cluster. It works on the roles' footprints, and records its progress
// on each host, because etcd is among the services that stop.
package stopstart

import (
	"fmt"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the steps that are the same on all hosts.
func Actions() []runner.Action {
	force := func(what string) runner.Variable {
		return runner.Variable{Name: "force", Form: "true", What: "true, to " + what, Valid: allowEither("true", "false")}
	}
	backups := runner.Variable{Name: "backups", Form: "keep|delete", Valid: allowEither("keep", "delete"),
		What: "delete, to delete the backups too; the default is keep"}
	consent := []runner.Variable{runner.Consent()}
	return []runner.Action{
		{Name: "stop-check", Do: checkStop, Takes: []runner.Variable{
			force("interrupt a running backup, and accept WAL that cannot be archived"), runner.OptionalConsent(),
		}},
		{Name: "stop-begin", Do: beginStop},
		{Name: "stop-services", Do: downtime.During(downtime.Stopping, finishStop)},
		{Name: "start-check", Do: checkStart, Takes: []runner.Variable{
			force("let Patroni choose another leader if the former one is lost"),
		}},
		{Name: "start-begin", Do: beginStart},
		{Name: "start-services", Do: downtime.During(downtime.Starting, startServices)},
		{Name: "start-close", Do: downtime.During(downtime.Starting, finishStart)},
		{Name: "destroy-check", Do: checkDestroy, Takes: []runner.Variable{
			force("disconnect clients, and accept WAL that cannot be archived"),
		}},
		{Name: "destroy-begin", Takes: []runner.Variable{runner.Consent(), backups}, Do: beginDestroy},
		{Name: "destroy-schedule", Do: downtime.During(downtime.Destroying, stopSchedule)},
		{Name: "destroy-services", Do: downtime.During(downtime.Destroying, stopEverything)},
		{Name: "destroy-files", Takes: consent, Do: downtime.During(downtime.Destroying, deleteFootprints)},
		{Name: "destroy-close", Do: downtime.During(downtime.Destroying, finishDestroy)},
	}
}

// Procedures returns the three procedures. They list only the steps that need a scope.
func Procedures() (list []runner.Procedure) {
	for _, p := range []runner.Procedure{
		{Name: "stop"}, {Name: "start", Scope: platform.OnSurvivors}, {Name: "destroy", Scope: platform.Destroys},
	} {
		p.Playbook = p.Name + ".yml"
		p.Scope |= runner.AllHosts | runner.OneCluster | platform.Lifecycle
		p.Steps = []runner.Step{{Role: "cluster", Action: p.Name + "-check"}, {Role: "cluster", Action: p.Name + "-begin"}}
		list = append(list, p)
	}
	return list
}

func allowEither(a, b string) func(*runner.View, string) error {
	return func(_ *runner.View, value string) error {
		if value != a && value != b {
			return fmt.Errorf("%q is neither %s nor %s", value, a, b)
		}
		return nil
	}
}

// refuseTags refuses a run that may leave out steps, since each relies on those before it.
func refuseTags(t *runner.Target) error {
	if !t.Tagged {
		return nil
	}
	return runner.Refusing("this playbook cannot run in parts").Next("run it without --tags and --skip-tags")
}

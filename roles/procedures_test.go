package roles_test

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// stepsOf returns the roles and actions of a built-in playbook, as far as they have one of the tags.
func stepsOf(name string, tags ...string) (steps []runner.Step) {
	book := playbooks.Load(name, &config.Files{}, &config.Problems{}).Expand(control.Catalog(roles.Registry()))
	for _, play := range book.Plays {
		for _, entry := range play.Select(tags, nil).Roles {
			steps = append(steps, runner.Step{Role: entry.Role, Action: entry.Action})
		}
	}
	return steps
}

func TestPlaybooksHaveTheStepsOfTheirProceduresInOrder(t *testing.T) {
	for _, p := range roles.Registry().Procedures() {
		for name, steps := range map[string][]runner.Step{p.Playbook: p.Steps, p.UndoPlaybook: p.Undo} {
			if len(steps) == 0 {
				continue
			}
			rest := stepsOf(name)
			for _, s := range steps {
				i := slices.Index(rest, runner.Step{Role: s.Role, Action: s.Action})
				if i < 0 {
					t.Fatalf("%s lacks %s %s, or has it earlier", name, s.Role, s.Action)
				}
				rest = rest[i+1:]
			}
		}
	}
}

func TestRunsThatAnOpenRestoreAdmits(t *testing.T) {
	admitted := []string{
		"backup-verify.yml", "backup.yml", "reinit.yml", "restore-copy.yml", "restore-undo.yml", "restore.yml",
		"resume.yml", "switchover.yml",
	}
	p := restorestate.Procedure()
	db, vote := []runner.Peer{{Groups: []string{"etcd", "postgres"}}}, []runner.Peer{{Groups: []string{"etcd"}}}
	for _, name := range playbooks.BuiltIns() {
		if got := p.Admits(stepsOf(name), db); got != slices.Contains(admitted, name) {
			t.Errorf("%s is admitted: %v", name, got)
		}
	}
	if !p.Admits(stepsOf("remove-node.yml", "etcd"), db) || !p.Admits(stepsOf("site.yml"), vote) {
		t.Error("etcd cannot be repaired")
	}
	if !p.Admits(stepsOf("rolling-upgrade.yml", "apt_repo", "pgbackrest"), db) {
		t.Error("a new backup host cannot get the members' version of pgBackRest")
	}
	if p.Admits(stepsOf("rolling-upgrade.yml"), vote) {
		t.Error("a host without a database may be upgraded")
	}
}

func TestScopesOfActions(t *testing.T) {
	for step, want := range map[runner.Step]runner.Scope{
		{Role: "pgbackrest", Action: "restorable"}: runner.AllHosts | runner.OneCluster,
		{Role: "pgbackrest", Action: "copy"}:       runner.AllHosts | runner.OneCluster,
		{Role: "pgbackrest", Action: "expire"}:     runner.AllHosts | runner.OneCluster,
		{Role: "pgbackrest", Action: "undo"}:       runner.AllHosts,
		{Role: "pgbackrest", Action: "download"}:   platform.SharedMachines,
		{Role: "pki", Action: "sign"}:              runner.AllHosts | platform.MaySign,
		{Role: "etcd", Action: "reread"}:           runner.AllHosts,
		{Role: "pgmonitor", Action: "forget"}:      runner.AllHosts | platform.OnWatchers,
		{Role: "patroni", Action: "switchover"}:    runner.OneCluster,
	} {
		entry, _ := roles.Registry().Find(step.Role)
		action, _ := runner.ActionOf(entry.Extended(entry.New()), step.Action)
		if got := roles.Registry().Scope(step.Role, action); got != want {
			t.Errorf("%s %s: %b, want %b", step.Role, step.Action, got, want)
		}
	}
	for _, s := range stepsOf("site.yml") {
		if got := roles.Registry().Scope(s.Role, runner.Action{Name: s.Action}); got != 0 {
			t.Errorf("%s %s gives site.yml the scope %b", s.Role, s.Action, got)
		}
	}
}

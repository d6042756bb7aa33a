// Package playbookinfo describes a playbook by its opening comment and by the variables that its actions take. Help,
// completion, the man page and the manual's table are all made from this.
package playbookinfo

import (
	"slices"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// Variables returns the variables that an expanded playbook accepts from -e, each once. A consent comes last, since it
// can depend on the others.
func Variables(book *playbooks.Playbook, registry runner.Registry) []runner.Variable {
	var taken, consents []runner.Variable
	for _, play := range book.Plays {
		for _, entry := range play.Roles {
			for _, v := range findAction(registry, entry).Takes {
				switch {
				case v.Consent:
					consents = addVariable(consents, v)
				case v.Required || slices.Contains(entry.With, v.Name):
					taken = addVariable(taken, v)
				}
			}
		}
	}
	return append(taken, consents...)
}

// addVariable adds v unless the list has its name. A consent that is required replaces an optional one.
func addVariable(list []runner.Variable, v runner.Variable) []runner.Variable {
	at := slices.IndexFunc(list, func(known runner.Variable) bool { return known.Name == v.Name })
	if at < 0 {
		return append(list, v)
	}
	if list[at].Optional && !v.Optional {
		list[at] = v
	}
	return list
}

// IsForOneCluster reports whether an expanded playbook refuses a run with several clusters.
func IsForOneCluster(book *playbooks.Playbook, registry runner.Registry) bool {
	return slices.ContainsFunc(book.Plays, func(play playbooks.Play) bool {
		return slices.ContainsFunc(play.Roles, func(entry playbooks.RoleEntry) bool {
			return registry.Scope(entry.Role, findAction(registry, entry))&runner.OneCluster != 0
		})
	})
}

func findAction(registry runner.Registry, entry playbooks.RoleEntry) runner.Action {
	role, ok := registry.Find(entry.Role)
	if !ok || entry.Action == "" {
		return runner.Action{}
	}
	action, _ := runner.ActionOf(role.Extended(role.New()), entry.Action)
	return action
}

package playbooks

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// applyPhase is the phase in which every role brings its hosts to the desired state.
const applyPhase = "apply"

// baseTag selects the roles that run on every host.
const baseTag = "base"

// isPhase reports whether the entry names an action but no role, and so applies to all roles with that action.
func (e RoleEntry) isPhase() bool { return e.Role == "" }

// Expand returns the playbook with its phases expanded. A phase is an entry that names an action but no role. It
// expands to plays that each hold the roles of one host group, in catalog order. An action that runs on one host at a
// time gets its own play. Each new entry is tagged with its role's name and group.
func (b *Playbook) Expand(catalog Catalog) *Playbook {
	expanded := *b
	expanded.Plays = nil
	for _, play := range b.Plays {
		if len(play.Roles) == 1 && play.Roles[0].isPhase() {
			expanded.Plays = append(expanded.Plays, catalog.rolesFor(play).expandPhase(play)...)
		} else {
			expanded.Plays = append(expanded.Plays, play)
		}
	}
	return &expanded
}

// rolesFor returns the roles to consider when the play names an action without a role.
func (c Catalog) rolesFor(play Play) Catalog {
	return slices.DeleteFunc(slices.Clone(c), func(role CatalogRole) bool { return play.BuiltIn && role.Unasked })
}

func (c Catalog) expandPhase(play Play) []Play {
	phase := play.Roles[0]
	var plays []Play
	var group string
	open := false // more roles of the same group can join the last play
	for _, role := range c {
		action, has := role.findAction(phase.Action)
		if !has {
			continue
		}
		entry := phase
		entry.Role = role.Name
		if phase.Action == applyPhase {
			entry.Action = ""
		}
		if !slices.Contains(phase.Tags, tagAlways) { // with role tags, --skip-tags could skip an "always" entry
			entry.Tags = append(slices.Clone(phase.Tags), role.implicitTags()...)
		}
		entry.With = slices.DeleteFunc(slices.Clone(phase.With), func(name string) bool { return !slices.Contains(action.Takes, name) })
		if open && group == role.Group && !action.OneByOne {
			last := &plays[len(plays)-1]
			last.Roles = append(last.Roles, entry)
			continue
		}
		next := play
		next.Name, next.Hosts, next.Roles = play.Name+", "+role.hostsLabel(), role.narrowPattern(play.Hosts),
			[]RoleEntry{entry}
		if play.Title != "" && role.Group != "" {
			next.Title += " (" + role.Group + ")"
		}
		if !slices.Contains(phase.Tags, tagAlways) {
			next.Tags = append(slices.Clone(play.Tags), role.implicitTags()[0])
		}
		plays = append(plays, next)
		group, open = role.Group, !action.OneByOne
	}
	return plays
}

// findAction returns the role's action that a playbook entry selects when it gives an action name but no role.
func (r CatalogRole) findAction(phase string) (CatalogAction, bool) {
	if phase == applyPhase {
		return CatalogAction{}, true
	}
	return lists.Find(r.Actions, func(a CatalogAction) bool { return a.Name == phase })
}

func (r CatalogRole) implicitTags() []string {
	if r.Group == "" {
		return []string{baseTag, r.Name}
	}
	return slices.Compact([]string{r.Group, r.Name})
}

// hostsLabel returns a description of the role's hosts, for use in a play name.
func (r CatalogRole) hostsLabel() string {
	return cmp.Or(r.Group, "every host")
}

// narrowPattern narrows a play's pattern to the hosts on which the role may run.
func (r CatalogRole) narrowPattern(pattern string) string {
	switch {
	case r.Group == "":
		return pattern
	case pattern == "all":
		return r.Group
	}
	return pattern + ",&" + r.Group
}

// validatePhase checks an entry that names an action but no role. At least one role must have the action, and the entry
// must be alone in its play.
func (c Catalog) validatePhase(play Play, phase RoleEntry, p *config.Problems) {
	actions, takes, known := []string{applyPhase}, []string(nil), phase.Action == applyPhase
	for _, role := range c {
		for _, a := range role.Actions {
			actions = append(actions, a.Name)
			if a.Name == phase.Action {
				known, takes = true, append(takes, a.Takes...)
			}
		}
	}
	slices.Sort(actions)
	switch {
	case !known:
		p.Add(phase.ActionPos, "roles", "no role has an action %q%s", phase.Action,
			spelling.DidYouMean(phase.Action, slices.Compact(actions)))
	case !play.hasSingleEntry():
		p.Add(phase.ActionPos, "roles", "an action without a role runs for every role that has the action; "+
			"give the action a play of its own, or name the role")
	case len(play.Serial) > 0:
		p.Add(play.SerialPos, "serial", "an action without a role acts on as many hosts at a time as each role allows; "+
			"remove \"serial\" from the play")
	}
	for _, name := range phase.With {
		// A library's registry may lack the role whose variable a built-in playbook names.
		if known && !play.BuiltIn && !slices.Contains(takes, name) {
			p.Add(phase.WithPos, "with", "%s takes no variable %q%s", phase.Action, name, spelling.DidYouMean(name, takes))
		}
	}
}

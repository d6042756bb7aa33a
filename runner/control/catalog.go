package control

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// Catalog returns the roles and actions of a registry that playbooks may refer to.
func Catalog(registry runner.Registry) playbooks.Catalog {
	var catalog playbooks.Catalog
	for _, entry := range registry {
		role := playbooks.CatalogRole{Name: entry.Name, Group: entry.Group}
		if actor, ok := entry.Extended(entry.New()).(runner.Actor); ok {
			for _, a := range actor.Actions() {
				known := playbooks.CatalogAction{Name: a.Name, OneByOne: a.OneByOne}
				for _, p := range a.Takes {
					known.Takes = append(known.Takes, p.Name)
				}
				role.Actions = append(role.Actions, known)
			}
		}
		catalog = append(catalog, role)
	}
	return catalog
}

// expandPlaybook validates the playbook against the registry, and expands each phase into the plays that run its roles.
func expandPlaybook(o Options) *playbooks.Playbook {
	catalog := Catalog(o.Registry)
	for i, entry := range o.Registry {
		// A status run is read-only, so it also checks unrequested roles: a custom playbook may have applied them.
		catalog[i].Unasked = !o.Shows && isUnrequested(entry, o.Inventory)
	}
	o.Playbook.Validate(catalog, o.Problems)
	o.Playbook = o.Playbook.Expand(catalog)
	return o.Playbook
}

// isUnrequested reports whether a custom role has neither a group nor a section in the inventory.
func isUnrequested(entry runner.Entry, inv *inventory.Inventory) bool {
	if _, base := entry.New().(runner.Base); base || entry.Group != "" {
		return false
	}
	return !slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool { return h.Section(entry.Name) != nil })
}

func checkTags(o Options) {
	for _, asked := range []struct {
		flag string
		tags []string
	}{{"--tags", o.Tags}, {"--skip-tags", o.SkipTags}} {
		for _, tag := range asked.tags {
			if near, unknown := o.Playbook.UnknownTags([]string{tag})[tag]; unknown {
				o.Problems.Add(config.Pos{}, asked.flag, "no play or role has the tag %q%s", tag,
					suggestTag(near, o.Playbook.Tags()))
			}
		}
	}
}

func suggestTag(near string, known []string) string {
	switch {
	case near != "":
		return " (did you mean \"" + near + "\"?)"
	case len(known) == 0:
		return " (the playbook has no tags)"
	}
	return " (known: " + strings.Join(known, ", ") + ")"
}

package playbooks

import (
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Catalog lists the roles that playbooks may use, in registry order.
type Catalog []CatalogRole

// CatalogRole is a role and its actions.
type CatalogRole struct {
	Name    string
	Group   string // group of hosts that the role runs on; "" means every host
	Actions []CatalogAction
	// Unasked marks a role that is left out when the phases of built-in plays are expanded.
	Unasked bool
}

// CatalogAction is an action of a role.
type CatalogAction struct {
	Name     string
	OneByOne bool // always runs on one host of the cluster at a time
	Takes    []string
}

// Action returns the action that an entry names, or false if it names no known action.
func (c Catalog) Action(e RoleEntry) (CatalogAction, bool) {
	for _, r := range c {
		for _, a := range r.Actions {
			if r.Name == e.Role && a.Name == e.Action {
				return a, true
			}
		}
	}
	return CatalogAction{}, false
}

// Validate reports roles and actions that are not in the catalog. It also checks each action that runs on one host at a
// time: the action must be alone in its play, and the play must not set a conflicting "serial".
func (b *Playbook) Validate(catalog Catalog, p *config.Problems) {
	for _, play := range b.Plays {
		for _, entry := range play.Roles {
			if entry.isPhase() {
				catalog.validatePhase(play, entry, p)
				continue
			}
			catalog.validateEntry(play, entry, p)
			catalog.validateWith(entry, p)
		}
	}
}

func (c Catalog) validateEntry(play Play, entry RoleEntry, p *config.Problems) {
	var names, actions []string
	var known bool
	for _, r := range c {
		names = append(names, r.Name)
		if r.Name == entry.Role {
			known = true
			for _, a := range r.Actions {
				actions = append(actions, a.Name)
			}
		}
	}
	action, found := c.Action(entry)
	switch {
	case !known:
		p.Add(entry.Pos, "roles", "unknown role %q%s", entry.Role, spelling.DidYouMean(entry.Role, names))
	case entry.Action == "":
	case len(actions) == 0:
		p.Add(entry.ActionPos, "roles", "role %s has no actions", entry.Role)
	case !found:
		p.Add(entry.ActionPos, "roles", "role %s has no action %q%s", entry.Role, entry.Action,
			spelling.DidYouMean(entry.Action, actions))
	case action.OneByOne && !play.Serial.isOneByOne():
		p.Add(play.SerialPos, "serial", "%s %s always runs one host at a time; "+
			"remove \"serial\" from the play", entry.Role, entry.Action)
	case action.OneByOne && !play.hasSingleEntry():
		p.Add(entry.Pos, "roles", "%s %s runs one host at a time; give it a play of its own", entry.Role, entry.Action)
	}
}

// validateWith reports variables under "with" that the entry's action does not accept. An entry without an action
// accepts no variables.
func (c Catalog) validateWith(entry RoleEntry, p *config.Problems) {
	if entry.Action == "" && len(entry.With) > 0 {
		p.Add(entry.WithPos, "with", "only an action takes variables; "+
			"put the settings of role %s in that role's section of the inventory", entry.Role)
		return
	}
	a, found := c.Action(entry)
	for _, name := range entry.With {
		if found && !slices.Contains(a.Takes, name) {
			p.Add(entry.WithPos, "with", "%s takes no variable %q%s", entry, name, spelling.DidYouMean(name, a.Takes))
		}
	}
}

package plan

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Most roles have tasks for other systems, with modules that pgrun lacks. A host of a cluster runs Debian or Ubuntu, so
// it never reaches those. This only spares their warnings: the host still evaluates each condition.

// recordSystem records whether the task, and with it what it includes, is for another system than the host's.
func (r *taskScan) recordSystem() {
	isClusterHost := len(r.Inventory.Groups) > 0 && r.Inventory.InKnownGroup(r.host.Host)
	r.at.foreign = r.at.foreign || isClusterHost && len(r.Library.Unsupported) > 0 &&
		r.isRuledOutOn("Debian") && r.isRuledOutOn("Ubuntu")
	before, isSeen := r.foreign[r.task.ID]
	r.foreign[r.task.ID] = r.at.foreign && (before || !isSeen)
}

var systemFact = regexp.MustCompile(`ansible_facts(?:\.|\[['"])(?:os_family|pkg_mgr|distribution)\b`)

// isRuledOutOn reports whether the facts that name a distribution make one of the task's conditions false.
func (r *taskScan) isRuledOutOn(distribution string) bool {
	facts := value.Set(value.Map(), "distribution", value.Text(distribution))
	value.Set(facts, "os_family", value.Text("Debian"))
	value.Set(facts, "pkg_mgr", value.Text("apt"))
	return slices.ContainsFunc(r.frame.When, func(condition *yaml.Node) bool {
		s, isRead := r.newStaticScope(r.frame), false
		others := s.Special
		s.Special = func(name string) (*yaml.Node, error) {
			var known *yaml.Node
			fact, isFact := strings.CutPrefix(name, tasks.FactPrefix)
			switch {
			case name == tasks.VarFacts:
				if count := strings.Count(condition.Value, name); count > 0 &&
					count == len(systemFact.FindAllString(condition.Value, -1)) {
					known = facts
				}
			case isFact && !r.host.set[name]:
				known = value.Get(facts, fact)
			}
			if known == nil {
				return others(name)
			}
			isRead = true
			return known, nil
		}
		n := s.ifKnown(s.Expression(condition))
		return isRead && n != nil && !jinja.Truth(n)
	})
}

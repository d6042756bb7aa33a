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
// it never reaches those. This only decides what is reported: the host still evaluates each condition.

func listSystems() [2]string { return [2]string{"Debian", "Ubuntu"} }

// chance says whether a host comes to a task. Of two conditions the greater counts, and of two ways the lesser.
type chance int

const (
	surely chance = iota
	maybe
	never
)

// reach has the chance on each of listSystems.
type reach [2]chance

func (r reach) atBest(c chance) reach { return reach{max(r[0], c), max(r[1], c)} }

func (r *taskScan) isClusterHost() bool {
	return len(r.Inventory.Groups) > 0 && r.Inventory.InKnownGroup(r.host.Host)
}

// recordSystem records whether the task, and with it what it includes, is for another system than the host's.
func (r *taskScan) recordSystem() {
	r.at.foreign = r.at.foreign || r.isClusterHost() && len(r.Library.Unsupported) > 0 &&
		r.isRuledOutOn("Debian") && r.isRuledOutOn("Ubuntu")
	before, isSeen := r.foreign[r.task.ID]
	r.foreign[r.task.ID] = r.at.foreign && (before || !isSeen)
}

// isRuledOutOn reports whether the facts that name a distribution make one of the task's conditions false.
func (r *taskScan) isRuledOutOn(distribution string) bool {
	return slices.ContainsFunc(r.frame.When, func(condition *yaml.Node) bool {
		s := r.newSystemScope(r.frame, distribution, condition)
		n := s.ifKnown(s.Expression(condition))
		return s.isRead && n != nil && !jinja.Truth(n)
	})
}

// findReach evaluates the task's conditions for each system. f has the loop's item.
func (r *taskScan) findReach(f tasks.Frame) reach {
	found := r.at.reach
	if r.at.unevaluated || r.task.Loop != nil && f.Items[len(f.Items)-1].Content[1].Tag == tagUnknown {
		found = found.atBest(maybe)
	}
	for at, distribution := range listSystems() {
		found[at] = max(found[at], r.afterEnds[at])
		for _, condition := range f.When {
			if found[at] == never {
				break
			}
			s := r.newSystemScope(f, distribution, condition)
			switch n := s.ifKnown(s.Expression(condition)); {
			case n != nil && !jinja.Truth(n):
				found[at] = never
			case n == nil || value.IsText(n):
				found[at] = maybe
			}
		}
	}
	return found
}

// recordEnd records a meta task that may end the play.
func (r *taskScan) recordEnd(f tasks.Frame) {
	r.mayEnd = true
	for at, c := range r.findReach(f) {
		if c != never {
			r.afterEnds[at] = maybe
		}
	}
}

// findReachOfFile tells on which systems the computed name of include_tasks yields a path.
func (r *taskScan) findReachOfFile(f tasks.Frame, path string) (found reach) {
	written, files := value.Get(r.task.Args, "file"), r.fileFinder(f)
	if written == nil {
		return found.atBest(maybe)
	}
	for at, distribution := range listSystems() {
		s := r.newSystemScope(f, distribution, written)
		if name := s.ifKnown(s.Render(written)); name == nil {
			found[at] = maybe
		} else if chosen, _ := files.Find(files.Folder, name.Value); chosen != path { // a missing file is another one
			found[at] = never
		}
	}
	return found
}

// systemScope is a staticScope that also knows the facts which all releases of a distribution have in common.
type systemScope struct {
	*staticScope
	isRead bool // one of those facts was
}

var systemFact = regexp.MustCompile(
	`ansible_facts(?:\.|\[['"])(?:os_family|pkg_mgr|distribution|system|service_mgr)\b`)

// newSystemScope returns the scope for one template.
func (r *taskScan) newSystemScope(f tasks.Frame, distribution string, template *yaml.Node) *systemScope {
	facts := value.Set(value.Map(), "distribution", value.Text(distribution))
	value.Set(value.Set(facts, "os_family", value.Text("Debian")), "pkg_mgr", value.Text("apt"))
	value.Set(value.Set(facts, "system", value.Text("Linux")), "service_mgr", value.Text("systemd"))
	s := &systemScope{staticScope: r.newStaticScope(f)}
	others := s.Special
	s.Special = func(name string) (*yaml.Node, error) {
		var known *yaml.Node
		fact, isFact := strings.CutPrefix(name, tasks.FactPrefix)
		switch {
		case name == tasks.VarFacts:
			if count := strings.Count(template.Value, name); count > 0 &&
				count == len(systemFact.FindAllString(template.Value, -1)) {
				known = facts
			}
		case isFact && !r.host.set[name]:
			known = value.Get(facts, fact)
		}
		if known == nil {
			return others(name)
		}
		s.isRead = true
		return known, nil
	}
	return s
}

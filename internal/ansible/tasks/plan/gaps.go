package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/variables"
)

// gap is something that fails a task on a host that comes to it, such as a module that pgrun lacks.
type gap struct {
	config.Problem
	reach     reach
	isCertain bool // a host of this run comes to it
	isForeign bool // it is for another system than those of all its hosts
}

// recordGaps records what would fail the task for an item that may run.
func (r *taskScan) recordGaps(f tasks.Frame, certain bool) {
	record := func(problem config.Problem, best chance) {
		found := r.findReach(f).atBest(best)
		r.gaps = append(r.gaps, gap{problem, found, best == surely && certain || r.isCertainByFacts(found), r.at.foreign})
	}
	for _, problem := range r.Library.Unsupported[r.task.ID] {
		record(problem, surely)
	}
	for _, parameter := range r.Library.Omittable[r.task.ID] {
		s := r.newStaticScope(f)
		switch n := s.ifKnown(s.Render(parameter.Value)); {
		case n == nil && r.uses["omit"]:
			record(parameter.Problem, maybe)
		case n == nil || !variables.IsOmit(n):
			record(parameter.Problem, surely)
		}
	}
	for _, name := range f.Notify {
		if problem, is := r.Library.Unhandled[name]; is && r.findChanceOfChange() != never {
			record(problem, r.findChanceOfChange())
		}
	}
}

// isCertainByFacts reports whether the host is known to have a system on which it comes to the task.
func (r *taskScan) isCertainByFacts(found reach) bool {
	return found == reach{surely, surely} && r.host.hasFacts && r.isClusterHost()
}

// findChanceOfChange counts a task without changed_when as one that notifies: that is what its notify is there for.
func (r *taskScan) findChanceOfChange() chance {
	switch t := r.task; {
	case t.Includes(), t.Module == tasks.Meta, len(t.ChangedWhen) == 1 && t.ChangedWhen[0].Value == "false":
		return never
	case len(t.ChangedWhen) > 0:
		return maybe
	}
	return surely
}

// recordBadSource records a fault in a variable or a file that the task uses.
func (r *taskScan) recordBadSource(pos config.Pos, err error, best chance) {
	problem := config.Problem{Pos: pos, Message: err.Error()}
	r.gaps = append(r.gaps, gap{problem, r.findReach(r.frame).atBest(best), best == surely && !r.conditional,
		r.at.foreign})
}

// mergeGap adds what one host or one way has to say about a gap.
func (p *Planner) mergeGap(g gap) {
	if p.gaps == nil {
		p.gaps = map[string]gap{}
	}
	key := g.String()
	if old, has := p.gaps[key]; has {
		g.reach = reach{min(g.reach[0], old.reach[0]), min(g.reach[1], old.reach[1])}
		g.isCertain, g.isForeign = g.isCertain || old.isCertain, g.isForeign && old.isForeign
	}
	p.gaps[key] = g
}

// reportGaps stops the run before it begins only for a gap that a host is certain to come to.
func (p *Planner) reportGaps() {
	for id, problems := range p.Library.Unsupported { // no walk may have come to them
		for _, problem := range problems {
			p.mergeGap(gap{problem, reach{never, never}, false, p.foreign[id]})
		}
	}
	var urgent config.Problems
	for _, key := range slices.Sorted(maps.Keys(p.gaps)) {
		switch g := p.gaps[key]; {
		case g.isCertain:
			p.reportUnsupported(g.Pos, g.Message, true)
		case g.isForeign:
		case slices.Contains(g.reach[:], surely):
			urgent.Warn(g.Pos, "", "this will fail on %s: %s", g.reach.nameSureSystems(), g.Message)
		case g.reach == reach{never, never}:
			p.reportUnsupported(g.Pos, g.Message+" (no host with Debian or Ubuntu reaches it in this run)", false)
		default:
			p.reportUnsupported(g.Pos, g.Message, false)
		}
	}
	for _, warning := range urgent.Warnings() { // warnings are sorted by position, and those without one come first
		p.Library.Problems.Warn(config.Pos{}, "", "%s", warning)
	}
}

func (r reach) nameSureSystems() string {
	var names []string
	for at, name := range listSystems() {
		if r[at] == surely {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}

package plan

import (
	"cmp"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/argspec"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// checkArguments checks the values that are known before the run. The host checks the others, as far as its tasks use
// them: a spec must not bring a host the secrets of tasks that it skips.
func (r *taskScan) checkArguments(f tasks.Frame, certain bool) {
	s, options := r.newStaticScope(f), value.Get(r.task.Args, tasks.ArgumentSpec)
	if value.IsTemplate(options) {
		options = s.ifKnown(s.Render(options))
	}
	if options == nil {
		return
	}
	s.Source = func(*yaml.Node) (string, error) { return "", argspec.ErrUnchecked }
	s.Special = func(name string) (*yaml.Node, error) {
		if r.at.unevaluated || r.isRuntimeVariable(s.Scope, name) {
			return nil, argspec.ErrUnchecked
		}
		return nil, nil
	}
	for _, fault := range argspec.CheckScope(s.Scope, options, value.Get(r.task.Args, tasks.ProvidedArguments)) {
		written, _ := s.Defined(fault.Option)
		pos := cmp.Or(r.Library.Files.Pos(fault.Node), r.Library.Files.Pos(written), r.Library.Pos(r.task))
		r.invalid = append(r.invalid, config.Problem{
			Pos: pos, Message: fault.Message + " (argument spec " + r.task.At + ")", Warning: !certain,
		})
		if written != nil { // so that the host fails
			r.scanVariable(value.Path{fault.Option})
		}
	}
}

package haproxy

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) startableAction() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		s := r.serviceSpec(v)
		return []startcheck.Checker{startcheck.Service{
			Title: s.Title, Unit: s.Unit, Program: binary, Package: "haproxy", Config: configPath,
			Validator: modules.Command{Argv: s.Trial},
		}}
	})
}

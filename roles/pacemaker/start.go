package pacemaker

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) startableAction() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		const binary = "/usr/sbin/corosync"
		return []startcheck.Checker{startcheck.Service{
			Title: "Corosync", Unit: r.serviceSpec(v).Unit, Program: binary, Package: "corosync",
			Config: configPath, Files: []string{keyPath},
			Validator: modules.Command{Argv: []string{binary, "-t", "-c", configPath}},
		}}
	})
}

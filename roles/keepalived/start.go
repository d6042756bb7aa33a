package keepalived

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) startableAction() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		const binary = "/usr/sbin/keepalived"
		s, files := r.serviceSpec(v), virtual.Keepalived()
		return []startcheck.Checker{startcheck.Service{
			Title: s.Title, Unit: s.Unit, Program: binary, Package: "keepalived",
			Config: files.Config, Files: []string{files.Check},
			IsExecutableRejected: true,
			Validator: modules.Command{ // Apply says why it needs a PID namespace
				Argv: []string{"unshare", "--pid", "--fork", binary, "--config-test", "--use-file", files.Config},
			},
		}}
	})
}

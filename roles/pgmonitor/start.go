package pgmonitor

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) startableAction() runner.Action {
	action := startcheck.Action(r.listStartChecks)
	action.Wanted = r.Wanted
	return action
}

func (r *Role) listStartChecks(v *runner.View) (list []startcheck.Checker) {
	for _, e := range r.neededExporters(v) {
		list = append(list, startcheck.Service{
			Title: e.title, Unit: e.serviceSpec(v, nil).Unit, User: systemUser(v), Program: "/usr/bin/" + e.name,
			Package: e.name, Config: webPath(v), Files: e.files, TLS: pki.FolderOf(v).TLS(Name),
			Parse: startcheck.YAML{}.Parse,
		})
	}
	if !isMonitorHost(v) {
		return list
	}
	return append(list, startcheck.Service{
		Title: "Prometheus", Unit: r.prometheusService().Unit, User: prometheus, Program: "/usr/bin/" + prometheus,
		Package: prometheus, Config: prometheusPath, Files: []string{alertsPath}, IncludeDir: rulesDir,
		Data:      []string{"/var/lib/prometheus/metrics2"},
		Validator: modules.Command{Argv: []string{"promtool", "check", "config", prometheusPath}, User: prometheus},
	}, startcheck.Service{
		Title: "Alertmanager", Unit: r.alertmanagerService().Unit, User: prometheus, Program: "/usr/bin/" + alertmanager,
		Package: alertmanager, Config: alertmanagerPath,
		Validator: modules.Command{Argv: []string{"amtool", "check-config", alertmanagerPath}, User: prometheus},
	})
}

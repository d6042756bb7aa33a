package pgmonitor

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant. The collected metrics stay, like logs.
func (r *Role) Footprints(_ context.Context, o *runner.Observer, _ runner.Claims) ([]runner.Footprint, error) {
	var list []runner.Footprint
	for _, e := range r.neededExporters(o.View) {
		list = append(list, footprint.Service(runner.StageSchedule, []string{e.unitName(o.View)}, e.files...))
	}
	list = append(list, runner.Footprint{Files: []string{webPath(o.View), textfiles.DirOf(o.View)}})
	if o.Host.Guest() {
		return append(list, runner.Footprint{Files: []string{unitDir + nodeExporter + o.Suffix() + ".service"}}), nil
	}
	list = append(list, footprint.Timer(databasesUnit, configDir+"/databases.sh", configDir+"/databases.sql"),
		runner.Footprint{
			Stage: runner.StageMachine, Units: []string{kernelUnit},
			Files: []string{configDir + "/kernel.sh", unitDir + kernelUnit},
		})
	if !isMonitorHost(o.View) {
		return list, nil
	}
	if len(o.Watch.Clusters) > 0 || o.Watch.Unread != "" {
		return append(list, runner.Footprint{
			Kept: pki.ListAuthorityFiles(), // Prometheus does not start without the CA
			Note: "keeps Prometheus and Alertmanager, which watch other clusters",
		}), nil
	}
	return append(list,
		footprint.Service(runner.StageSchedule, []string{prometheus}, prometheusPath, pgrunDir),
		footprint.Service(runner.StageSchedule, []string{alertmanager}, alertmanagerPath),
		footprint.Service(runner.StageSchedule, []string{grafanaUnit}),
	), nil
}

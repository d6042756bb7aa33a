package pgmonitor

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	prometheus   = "prometheus"
	alertmanager = "prometheus-alertmanager"

	prometheusPath   = "/etc/prometheus/prometheus.yml"
	alertmanagerPath = "/etc/prometheus/alertmanager.yml"
	// own has pgrun's files for Prometheus, beside those of the package.
	own          = "/etc/prometheus/pgrun"
	alertsPath   = own + "/alerts.yml"
	passwordPath = own + "/password"
	// rulesFolder is for the operator's own.
	rulesFolder = "/etc/prometheus/rules"
)

const written = "# Written by pgrun: a change made here is lost at its next run.\n"

//go:embed prometheus.yml.tmpl
var prometheusText string

// refuseForeign leaves somebody else's Prometheus alone.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	if err := service.RefuseForeign(ctx, o, prometheus, prometheusPath, written); err != nil {
		return err
	}
	return service.RefuseForeign(ctx, o, alertmanager, alertmanagerPath, written)
}

// collect runs Prometheus and Alertmanager.
func (r *Role) collect(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, collecting()); err != nil {
		return err
	}
	stale, err := leftovers(ctx, t, jobs(t.View))
	if err != nil {
		return err
	}
	rules, err := r.alerts(ctx, t.Observer)
	if err != nil {
		return err
	}
	private := modules.Attributes{Owner: "root", Group: "prometheus", Mode: 0o640}
	if err := t.Ensure(ctx,
		modules.Directory{Path: own, Attributes: modules.Root(0o755)},
		modules.Directory{Path: rulesFolder, Attributes: modules.Root(0o755)},
		modules.File{Path: passwordPath, Content: r.Password.Reveal(), Attributes: private},
		modules.File{Path: alertsPath, Content: written + rules, Attributes: modules.Root(0o644), Validate: []string{"promtool", "check", "rules", "{}"}},
	); err != nil {
		return err
	}
	if err := writeTargets(ctx, t); err != nil {
		return err
	}
	if err := r.alertmanager(t.View).Apply(ctx, t, r.routes(private)); err != nil {
		return err
	}
	if err := r.prometheus().Apply(ctx, t, r.configuration(t.View)); err != nil {
		return err
	}
	if err := t.Ensure(ctx, stale...); err != nil { // when Prometheus no longer needs them to start
		return err
	}
	return r.show(ctx, t)
}

// configuration is that of Prometheus.
func (r *Role) configuration(v *runner.View) modules.Module {
	data := map[string]any{
		"ScrapeInterval": r.ScrapeInterval, "EvaluationInterval": r.EvaluationInterval, "Alerts": alertsPath, "Rules": rulesFolder, "Cluster": v.Cluster, "Host": v.Host.Name,
		"Alertmanager": r.AlertmanagerPort, "Prometheus": r.PrometheusPort, "Scraper": scraper, "Password": passwordPath,
		"Jobs": jobs(v), "Several": len(v.Related(runner.IsWatched)) > 0,
	}
	return modules.Template{
		Path: prometheusPath, Text: prometheusText, Data: data, Attributes: modules.Root(0o644), Validate: []string{"promtool", "check", "config", "{}"},
	}
}

// authority is the file by which Prometheus knows the cluster's certificates.
func authority(v *runner.View) string {
	if !certified(v) {
		return ""
	}
	return pki.AuthorityPath
}

// prometheus is Prometheus in the frame of all services. It reads the files of targets by
// itself, and the others by a reload.
func (r *Role) prometheus() service.Service {
	return service.Service{
		Title: "Prometheus", Packages: apt.Packages{Names: []string{prometheus}, Hold: true, Services: []string{prometheus}},
		Unit: modules.Service{Name: prometheus, RestartAtOnce: true, Reload: []string{prometheusPath, alertsPath, rulesFolder}},
		DropIn: overriding(fmt.Sprintf("/usr/bin/prometheus --config.file=%s --storage.tsdb.path=/var/lib/prometheus/metrics2/ "+
			"--storage.tsdb.retention.time=%dd --storage.tsdb.retention.size=%dGB --web.listen-address=127.0.0.1:%d",
			prometheusPath, r.RetentionDays, r.RetentionMaxGB, r.PrometheusPort)),
	}
}

// overriding is a drop-in that replaces the command of a package's unit.
func overriding(command string) string {
	return `# Written by pgrun.
[Unit]
StartLimitIntervalSec=0

[Service]
EnvironmentFile=
ExecStart=
ExecStart=` + command + `
Restart=always
RestartSec=5
`
}

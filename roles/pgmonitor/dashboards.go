package pgmonitor

import (
	"context"
	_ "embed"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/pgmonitor/internal/dashboards"
	"github.com/pgrun/pgrun/runner"
)

const (
	grafana       = "grafana"
	grafanaDir    = "/etc/grafana"
	dashboardsDir = grafanaDir + "/pgrun"

	grafanaUnit   = "grafana-server"
	grafanaDropIn = unitDir + grafanaUnit + ".service.d"
	grafanaLocal  = grafanaDropIn + "/pgrun.conf"
)

// loopbackOnly binds Grafana to localhost, since anyone can log in to a new Grafana as admin.
const loopbackOnly = "# Written by pgrun.\n[Service]\nEnvironment=GF_SERVER_HTTP_ADDR=127.0.0.1\n"

//go:embed datasource.yml.tmpl
var datasourceText string

//go:embed dashboards.yml
var providerText string

// provisionGrafana installs Grafana if requested, and provisions the dashboards wherever Grafana is installed.
func (r *Role) provisionGrafana(ctx context.Context, t *runner.Target) error {
	if r.Grafana {
		if err := t.Ensure(ctx,
			modules.Directory{Path: grafanaDropIn, Attributes: modules.Root(0o755)},
			modules.File{Path: grafanaLocal, Content: loopbackOnly, Attributes: modules.Root(0o644)}, // before anything can start it
			apt.Packages{Names: []string{grafana}, Hold: true, Services: []string{grafanaUnit}},
		); err != nil {
			return err
		}
	} else if there, err := modules.Lookup(ctx, t, grafanaDir); err != nil || there == nil {
		return err
	}
	datasource, provider := grafanaDir+"/provisioning/datasources/pgrun.yml",
		grafanaDir+"/provisioning/dashboards/pgrun.yml"
	steps := []modules.Module{
		modules.Directory{Path: dashboardsDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: grafanaDir + "/provisioning/datasources", Attributes: modules.Root(0o755)},
		modules.Directory{Path: grafanaDir + "/provisioning/dashboards", Attributes: modules.Root(0o755)},
		modules.Template{Path: datasource, Text: datasourceText, Data: map[string]any{"Port": r.PrometheusPort}, Attributes: modules.Root(0o644)},
		modules.File{Path: provider, Content: providerText, Attributes: modules.Root(0o644)},
	}
	for _, d := range dashboards.All() {
		text, err := d.JSON()
		if err != nil {
			return err
		}
		steps = append(steps, dashboardStep(t, dashboardsDir+"/"+d.Name+".json", text))
	}
	if r.Grafana {
		read := []string{grafanaLocal, datasource, provider, "/var/lib/dpkg/info/" + grafana + ".md5sums"}
		unit := modules.Service{Name: grafanaUnit, RestartAtOnce: true, Restart: read}
		return reload.Guard{Title: "Grafana", Unit: unit}.Ensure(ctx, t, steps...)
	}
	return t.Ensure(ctx, steps...)
}

// dashboardStep writes a dashboard, unless the checksum in the file shows that it was edited.
func dashboardStep(t *runner.Target, path, text string) modules.Module {
	file := modules.File{Path: path, Content: text, Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		there, err := modules.Lookup(ctx, r, path)
		if err != nil {
			return nil, err
		}
		if there != nil {
			now, err := r.ReadFile(ctx, path, modules.MaxFile)
			if err != nil {
				return nil, err
			}
			if !dashboards.Untouched(now) {
				t.Warn("somebody has edited %s on %s, so pgrun does not overwrite it. "+
					"Delete the file to restore pgrun's version, or rename the file to keep yours", path, t.Host.Name)
				return nil, nil
			}
		}
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = nil, nil // the diff would be hundreds of lines
		}
		return change, err
	}}
}

// BundleNeeds returns the exporter that monitoring can do without.
func (r *Role) BundleNeeds(v *runner.View) modules.PackageNeeds {
	var needs modules.PackageNeeds
	if v.Host.In("poolers") {
		needs.Optional = []string{poolerExporter}
	}
	return needs
}

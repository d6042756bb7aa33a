package pgmonitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Apply runs the host's exporters and, on a monitor host, Prometheus and Alertmanager.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if isMonitorHost(t.View) {
		if err := refuseForeign(ctx, t.Observer); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, modules.User{Name: systemUser(t.View), System: true, Home: "/nonexistent",
		Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: configDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: textfiles.Parent, Attributes: modules.Root(0o755)},
		modules.Directory{Path: textfiles.DirOf(t.View), Attributes: modules.Root(0o755)},
		r.webConfig(t.View),
		certificateMetrics(t.View),
	}
	if t.Host.In("postgres") {
		steps = append(steps, syncModeMetric(t.View))
	}
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	if err := r.runExporters(ctx, t); err != nil {
		return err
	}
	if err := ensureTextMetrics(ctx, t); err != nil {
		return err
	}
	if !isMonitorHost(t.View) {
		return nil
	}
	return r.runMonitor(ctx, t)
}

// runExporters starts the exporters and waits until they respond.
//
// Bounded: it waits only for the exporters to start.
func (r *Role) runExporters(ctx context.Context, t *runner.Target) error {
	var running []exporter
	for _, e := range r.neededExporters(t.View) {
		if e.name == poolerExporter {
			fit, err := decidePooler(ctx, t)
			if err != nil {
				return err
			}
			if !fit {
				continue
			}
		}
		if err := e.installAndStart(ctx, t, r.exporterProof(e, t.View)); err != nil {
			return err
		}
		running = append(running, e)
	}
	units := lists.Map(running, func(e exporter) string { return e.unitName(t.View) })
	met := func(ctx context.Context, o modules.Reader) (string, error) {
		for _, e := range running {
			if err := r.probeExporter(ctx, o, e, t.View); err != nil {
				return "", err
			}
		}
		return "", nil
	}
	return t.Ensure(ctx,
		modules.Until{Name: "the exporters respond", Met: met, Failed: journald.CrashLoop(t.Host.Name, units...)})
}

func (e exporter) installAndStart(ctx context.Context, t *runner.Target, proof *reload.Proof) error {
	if err := t.Ensure(ctx, packaged.Install(t.View, e.aptPackages())); err != nil {
		return err
	}
	arguments, err := e.arguments(ctx, t)
	if err != nil {
		return err
	}
	web, err := e.webArgument(ctx, t.Observer)
	if err != nil {
		return err
	}
	s := e.serviceSpec(t.View, append([]string{web}, arguments...))
	s.Proof = proof
	if e.name == postgresExporter {
		s.Needs = append(s.Needs, queriesFile(t.View))
	}
	return s.Apply(ctx, t)
}

// probeExporter returns nil if an exporter runs and accepts the password. It does not check that the exporter reaches
// its service, since a replica may be cloning for hours; the alerts cover that.
func (r *Role) probeExporter(ctx context.Context, o modules.Reader, e exporter, v *runner.View) error {
	answer, err := o.Get(ctx, r.exporterRequest(e, v))
	if err == nil && answer.Status == 401 {
		err = errors.New("the exporter rejects the password")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", e.title, err)
	}
	return nil
}

// Claims returns the resources that monitoring uses: the host's exporters and their database objects. On monitor hosts,
// the result also covers Prometheus and Alertmanager.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !v.Monitored() {
		return runner.Claims{}
	}
	var claims runner.Claims
	if usesTLS(v) {
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: systemUser(v)}}
	}
	for _, e := range r.neededExporters(v) {
		claims.Units, claims.Packages = append(claims.Units, e.unitName(v)), append(claims.Packages, e.name)
		claims.Ports = append(claims.Ports,
			runner.Port{Number: e.port, Key: e.key, What: e.title, Unit: e.unitName(v), Groups: []string{runner.Monitors}})
		claims.Metrics = append(claims.Metrics, runner.Endpoint{Job: e.job, Address: e.listenAddress(v), Password: true})
	}
	if v.Host.In("postgres") {
		claims.Roles, claims.Rules, claims.Objects = []string{user}, hbaRules(), []runner.Object{monitorMembership()}
	}
	if !isMonitorHost(v) {
		return claims
	}
	claims.Units = append(claims.Units, prometheus, alertmanager)
	claims.Packages = append(claims.Packages, monitorPackages().Names...)
	if r.Grafana {
		claims.Packages = append(claims.Packages, grafana)
	}
	claims.Ports = append(claims.Ports,
		runner.Port{Number: r.PrometheusPort, Key: "prometheus_port", What: "Prometheus", Unit: prometheus},
		runner.Port{Number: r.AlertmanagerPort, Key: "alertmanager_port", What: "Alertmanager", Unit: alertmanager})
	if v.Size(runner.Monitors) > 1 {
		claims.Ports = append(claims.Ports, runner.Port{
			Number: r.AlertmanagerPeerPort, Key: "alertmanager_peer_port", What: "Alertmanager for the others",
			Unit: alertmanager, Groups: []string{runner.Monitors},
		})
	}
	return claims
}

// monitorPackages returns the packages of the monitor hosts.
func monitorPackages() apt.Packages {
	return apt.Packages{Names: []string{prometheus, alertmanager}, Hold: true,
		Services: []string{prometheus, alertmanager}}
}

// hostPackages returns all of the role's packages for this host.
func (r *Role) hostPackages(ctx context.Context, o *runner.Observer) (apt.Packages, error) {
	all := apt.Packages{Hold: true}
	list, err := r.availableExporters(ctx, o)
	if err != nil {
		return all, err
	}
	for _, e := range list {
		all.Names, all.Services = append(all.Names, e.name), append(all.Services, e.name)
	}
	if isMonitorHost(o.View) {
		all.Names, all.Services = append(all.Names, monitorPackages().Names...),
			append(all.Services, monitorPackages().Services...)
	}
	return all, nil
}

// Installation returns the host's packages. It fails if the host has a Prometheus that pgrun did not set up.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if isMonitorHost(o.View) {
		if err := refuseForeign(ctx, o); err != nil {
			return nil, err
		}
	}
	return r.hostPackages(ctx, o)
}

const (
	// missingPath holds a metric that shows the monitor hosts whether to expect PgBouncer's exporter. The monitor hosts
	// know only the inventory, so they scrape that exporter even where it could not be installed.
	missingPath   = textfiles.Dir + "/exporters.prom"
	poolerMissing = `pgrun_exporter_missing{exporter="pgbouncer"} `
)

// isUsablePoolerExporter reports whether a package version is that of the right exporter, which is recognized by the
// epoch "1:". Debian 12 ships a different program under the same package name, without TLS or password support.
func isUsablePoolerExporter(version string) bool { return strings.HasPrefix(version, "1:") }

// poolerVersion returns the installed version of PgBouncer's exporter, or else apt's candidate.
func poolerVersion(ctx context.Context, r modules.Reader) (version string, installed bool, err error) {
	if version, err = apt.InstalledVersion(ctx, r, poolerExporter); err != nil || version != "" {
		return version, true, err
	}
	candidates, err := apt.Candidates(ctx, r, poolerExporter)
	return candidates[poolerExporter], false, err
}

func withoutPooler(list []exporter) []exporter {
	return slices.DeleteFunc(list, func(e exporter) bool { return e.name == poolerExporter })
}

// availableExporters returns the exporters that a host needs and has a package for.
func (r *Role) availableExporters(ctx context.Context, o *runner.Observer) ([]exporter, error) {
	list := r.neededExporters(o.View)
	if !o.Host.In("poolers") {
		return list, nil
	}
	// The installation step reports apt errors, and apt_repo may still fix them.
	if version, _, err := poolerVersion(ctx, o); err != nil || !isUsablePoolerExporter(version) {
		return withoutPooler(list), context.Cause(ctx)
	}
	return list, nil
}

// expectedExporters returns the exporters that the last run set up.
func (r *Role) expectedExporters(ctx context.Context, o *runner.Observer) ([]exporter, error) {
	text, err := o.ReadFile(ctx, missingPath, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if strings.Contains(string(text), poolerMissing+"1") {
		return withoutPooler(r.neededExporters(o.View)), nil
	}
	return r.neededExporters(o.View), nil
}

// decidePooler reports whether a usable version of PgBouncer's exporter is available, and records the result in a
// metric. It warns if there is no usable version.
func decidePooler(ctx context.Context, t *runner.Target) (bool, error) {
	// The node exporter was installed earlier in the run, so apt has its package lists.
	version, installed, err := poolerVersion(ctx, t)
	if err != nil {
		return false, err
	}
	if t.Check && version == "" {
		// Check mode does not fetch package lists. Detect missing lists by the node exporter, which then has no candidate
		// either.
		if known, err := apt.Candidates(ctx, t, nodeExporter); err != nil || len(known) == 0 {
			t.Skip(ctx, "PgBouncer's exporter", "apt has no package lists yet, so its availability is unknown")
			return false, err
		}
	}
	missing := "0"
	if !isUsablePoolerExporter(version) {
		missing = "1"
		advice := "add an apt source that has a suitable version"
		if installed {
			advice += ", run `apt-get purge --allow-change-held-packages " + poolerExporter + "`"
		}
		t.Warn("monitoring continues without PgBouncer's metrics and the alert ClientsWaitForPooler: "+
			"they need %s 1:0.10 or later, as in Debian 13, but apt has %s. To get the metrics, %s, and run site.yml again",
			poolerExporter, cmp.Or(version, "none"), advice)
	}
	text := gaugeHeader("pgrun_exporter_missing", "Whether the host has no package for an exporter.") +
		poolerMissing + missing + "\n"
	file := modules.File{Path: missingPath, Content: text, Attributes: modules.Root(0o644)}
	return isUsablePoolerExporter(version), t.Ensure(ctx, file)
}

// gaugeHeader returns the HELP and TYPE lines of a gauge.
func gaugeHeader(name, help string) string {
	return "# HELP " + name + " " + help + "\n# TYPE " + name + " gauge\n"
}

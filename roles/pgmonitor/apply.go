package pgmonitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Apply runs the exporters of the host, and on a monitor host what collects the metrics.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if collects(t.View) {
		if err := refuseForeign(ctx, t.Observer); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, modules.User{Name: account(t.View), System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: folder, Attributes: modules.Root(0o755)},
		modules.Directory{Path: textFilesParent, Attributes: modules.Root(0o755)},
		modules.Directory{Path: TextFilesOf(t.View), Attributes: modules.Root(0o755)},
		r.web(t.View),
		certificates(t.View),
	}
	if t.Host.In("postgres") {
		steps = append(steps, queries(t.View), synchronous(t.View))
	}
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	if err := r.export(ctx, t); err != nil {
		return err
	}
	if err := watchHost(ctx, t); err != nil {
		return err
	}
	if !collects(t.View) {
		return nil
	}
	return r.collect(ctx, t)
}

// export runs the exporters, and waits until they answer.
func (r *Role) export(ctx context.Context, t *runner.Target) error {
	var running []exporter
	for _, e := range r.exporters(t.View) {
		if e.name == poolerExporter {
			fit, err := decidePooler(ctx, t)
			if err != nil {
				return err
			}
			if !fit {
				continue
			}
		}
		if err := e.run(ctx, t); err != nil {
			return err
		}
		running = append(running, e)
	}
	var units []string
	for _, e := range running {
		units = append(units, e.unit(t.View))
	}
	met := func(ctx context.Context, o modules.Reader) (string, error) {
		for _, e := range running {
			if err := r.answers(ctx, o, e, t.View); err != nil {
				return "", err
			}
		}
		return "", nil
	}
	return t.Ensure(ctx, modules.Until{Name: "the exporters answer", Met: met, Failed: journal.CrashLoop(units...)})
}

// run installs an exporter and starts it.
func (e exporter) run(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, service.Install(t.View, e.packages())); err != nil {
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
	return e.service(t.View, append([]string{web}, arguments...)).Apply(ctx, t)
}

// answers passes when an exporter runs and takes the password. Whether it gets anywhere is for
// the alerts to say: a replica may be copied for hours.
func (r *Role) answers(ctx context.Context, o modules.Reader, e exporter, v *runner.View) error {
	answer, err := o.Get(ctx, r.ask(e, v))
	if err == nil && answer.Status == 401 {
		err = errors.New("it refuses the password")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", e.title, err)
	}
	return nil
}

// Claims are the exporters of a host, what they need in the database, and what collects the
// metrics on the monitor hosts.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !v.Monitored() {
		return runner.Claims{}
	}
	var claims runner.Claims
	if certified(v) {
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: account(v)}}
	}
	for _, e := range r.exporters(v) {
		claims.Units, claims.Packages = append(claims.Units, e.unit(v)), append(claims.Packages, e.name)
		claims.Ports = append(claims.Ports,
			runner.Port{Number: e.port, Key: e.key, What: e.title, Unit: e.unit(v), Groups: []string{runner.Monitors}})
		claims.Metrics = append(claims.Metrics, runner.Endpoint{Job: e.job, Address: e.address(v), Password: true})
	}
	if v.Host.In("postgres") {
		claims.Roles, claims.Rules, claims.Objects = []string{user}, rules(), objects(v)
	}
	if !collects(v) {
		return claims
	}
	claims.Units = append(claims.Units, prometheus, alertmanager)
	claims.Packages = append(claims.Packages, collecting().Names...)
	claims.Ports = append(claims.Ports,
		runner.Port{Number: r.PrometheusPort, Key: "prometheus_port", What: "Prometheus", Unit: prometheus},
		runner.Port{Number: r.AlertmanagerPort, Key: "alertmanager_port", What: "Alertmanager", Unit: alertmanager})
	if v.Size(runner.Monitors) > 1 {
		for _, protocol := range []string{"", "udp"} {
			claims.Ports = append(claims.Ports, runner.Port{
				Number: r.AlertmanagerPeerPort, Protocol: protocol, Key: "alertmanager_peer_port", What: "Alertmanager for " +
					"the others", Unit: alertmanager,
				Groups: []string{runner.Monitors},
			})
		}
	}
	return claims
}

// collecting are the packages of the monitor hosts.
func collecting() apt.Packages {
	return apt.Packages{Names: []string{prometheus, alertmanager}, Hold: true,
		Services: []string{prometheus, alertmanager}}
}

// packages are those of a host.
func (r *Role) packages(ctx context.Context, o *runner.Observer) (apt.Packages, error) {
	all := apt.Packages{Hold: true}
	list, err := r.available(ctx, o)
	if err != nil {
		return all, err
	}
	for _, e := range list {
		all.Names, all.Services = append(all.Names, e.name), append(all.Services, e.name)
	}
	if collects(o.View) {
		all.Names, all.Services = append(all.Names, collecting().Names...), append(all.Services, collecting().Services...)
	}
	return all, nil
}

// Installation returns the packages of a host, unless somebody else's Prometheus is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if collects(o.View) {
		if err := refuseForeign(ctx, o); err != nil {
			return nil, err
		}
	}
	return r.packages(ctx, o)
}

const (
	// missingPath tells the monitor hosts whether to expect PgBouncer's exporter. They know
	// only the inventory, and keep its target.
	missingPath   = TextFiles + "/exporters.prom"
	poolerMissing = `pgrun_exporter_missing{exporter="pgbouncer"} `
)

// fitPooler reports whether a version of the package is the right program, which has an epoch.
// Debian 12 has another one of that name, which knows neither TLS nor a password.
func fitPooler(version string) bool { return strings.HasPrefix(version, "1:") }

// poolerVersion returns the version that is installed, or else the one that apt offers.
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

// available returns the exporters that a host needs and has a package for.
func (r *Role) available(ctx context.Context, o *runner.Observer) ([]exporter, error) {
	list := r.exporters(o.View)
	if !o.Host.In("poolers") {
		return list, nil
	}
	// An error of apt's is for the step that installs to tell: apt_repo may still mend it.
	if version, _, err := poolerVersion(ctx, o); err != nil || !fitPooler(version) {
		return withoutPooler(list), context.Cause(ctx)
	}
	return list, nil
}

// expected returns the exporters that the last run has set up.
func (r *Role) expected(ctx context.Context, o *runner.Observer) ([]exporter, error) {
	text, err := o.ReadFile(ctx, missingPath, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if strings.Contains(string(text), poolerMissing+"1") {
		return withoutPooler(r.exporters(o.View)), nil
	}
	return r.exporters(o.View), nil
}

// decidePooler reports whether PgBouncer's exporter can run here, and tells the operator and
// the monitor hosts. Apt has its lists by now, since it has installed the host's exporter.
func decidePooler(ctx context.Context, t *runner.Target) (bool, error) {
	version, installed, err := poolerVersion(ctx, t)
	if err != nil {
		return false, err
	}
	if t.Check && version == "" {
		// Check mode has fetched no lists. Without any, apt does not know the host's exporter either.
		if known, err := apt.Candidates(ctx, t, nodeExporter); err != nil || len(known) == 0 {
			t.Skip(ctx, "PgBouncer's exporter", "apt has no lists yet that tell whether it has a package")
			return false, err
		}
	}
	missing := "0"
	if !fitPooler(version) {
		missing = "1"
		advice := "give apt a source that has it"
		if installed {
			advice += ", run `apt-get purge --allow-change-held-packages " + poolerExporter + "`"
		}
		t.Warn("monitoring goes on without PgBouncer's metrics and the alert ClientsWaitForPooler: "+
			"it needs %s 1:0.10 or later, as in Debian 13, and apt has %s. To get them, %s, and run site.yml again",
			poolerExporter, cmp.Or(version, "none"), advice)
	}
	text := gauge("pgrun_exporter_missing", "Whether the host has no package for an exporter.") +
		poolerMissing + missing + "\n"
	file := modules.File{Path: missingPath, Content: text, Attributes: modules.Root(0o644)}
	return fitPooler(version), t.Ensure(ctx, file)
}

// gauge returns the lines that precede a metric's values.
func gauge(name, help string) string {
	return "# HELP " + name + " " + help + "\n# TYPE " + name + " gauge\n"
}

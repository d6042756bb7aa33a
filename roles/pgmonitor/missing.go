package pgmonitor

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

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

package pgmonitor

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/hostcmd/metrics"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	// user is the system user that runs the exporters, and the database role that they log in as.
	user      = pgusers.Monitor
	configDir = "/etc/pgrun-monitor"
	// allTextFiles is one pattern that matches both textfiles.Dir and Debian's directory, where the operator's programs
	// write. Before version 1.9 the exporter accepts only one pattern.
	allTextFiles = "/var/lib/prometheus*/node-exporter"

	nodeExporter     = "prometheus-node-exporter"
	postgresExporter = "prometheus-postgres-exporter"
	poolerExporter   = "prometheus-pgbouncer-exporter"
)

// systemUser returns the user that runs the exporters.
func systemUser(v *runner.View) string { return user + v.Suffix() }

func webPath(v *runner.View) string { return configDir + "/web" + v.Suffix() + ".yml" }

// exporter is a Prometheus exporter whose Debian package, binary and unit have the same name.
type exporter struct {
	job, title, name string
	key              string // the configuration key of its port
	port             int
	files            []string // files that it reads at startup
	environment      string
	arguments        func(ctx context.Context, t *runner.Target) ([]string, error)
}

// neededExporters returns the exporters that a host needs.
func (r *Role) neededExporters(v *runner.View) []exporter {
	list := []exporter{{
		job: "node", title: "the host's exporter", name: nodeExporter, key: "node_port", port: r.NodePort,
		arguments: nodeArguments,
	}}
	if v.Host.In("postgres") {
		list = append(list, exporter{
			job: "postgres", title: "PostgreSQL's exporter", name: postgresExporter, key: "postgres_port", port: r.PostgresPort,
			files: []string{queriesPath}, environment: dataSource(runner.Section[*postgres.Role](v).Port), arguments: postgresArguments,
		})
	}
	if v.Host.In("poolers") {
		list = append(list, exporter{
			job: "pgbouncer", title: "PgBouncer's exporter", name: poolerExporter, key: "pgbouncer_port", port: r.PgBouncerPort,
			arguments: poolerArguments,
		})
	}
	return list
}

// poolerArguments makes the exporter log in to PgBouncer's console over its socket.
func poolerArguments(_ context.Context, t *runner.Target) ([]string, error) {
	return []string{fmt.Sprintf("--pgBouncer.connectionString=postgres:///pgbouncer?host=/run/pgbouncer&port=%d&user=%s&sslmode=disable",
		runner.Section[*pgbouncer.Role](t.View).Port, user)}, nil
}

// nodeArguments enables metrics for the systemd units of the host's roles and for the host's addresses. It disables the
// clock metrics in a container, which uses its machine's clock.
func nodeArguments(_ context.Context, t *runner.Target) ([]string, error) {
	var units []string
	for _, c := range t.Host.Claims {
		for _, name := range c.Units {
			units = append(units, linux.UnitName(name))
		}
	}
	slices.Sort(units)
	files := allTextFiles
	if t.Host.Guest() {
		files = textfiles.DirOf(t.View)
	}
	list := []string{
		"--collector.systemd", "--collector.systemd.unit-include=" + strings.Join(slices.Compact(units), "|"),
		"--collector.netdev.address-info", "--collector.textfile.directory=" + files,
	}
	if t.Facts.Container {
		list = append(list, "--no-collector.timex")
	}
	return list, nil
}

// listenAddress returns the exporter's address, with https if the cluster has certificates.
func (e exporter) listenAddress(v *runner.View) runner.Address {
	a := runner.HTTP(v.Host.Address, e.port)
	if usesTLS(v) {
		a.Scheme = "https"
	}
	return a
}

// webArgument returns the flag for the web configuration file (TLS and password). node_exporter used a different flag
// before version 1.5, as in Ubuntu 22.04.
func (e exporter) webArgument(ctx context.Context, o *runner.Observer) (string, error) {
	flag := "--web.config.file="
	if e.name == nodeExporter {
		version, err := apt.InstalledVersion(ctx, o, e.name)
		if err != nil {
			return "", err
		}
		if versions.Older(version, "1.5") {
			flag = "--web.config="
		}
	}
	return flag + webPath(o.View), nil
}

// renderDropIn overrides the package's unit. The exporters only read, so they are sandboxed to limit what an intruder
// could do.
func (e exporter) renderDropIn(v *runner.View, arguments []string) string {
	argv := append([]string{"/usr/bin/" + e.name, "--web.listen-address=" + e.listenAddress(v).Host.String()},
		arguments...)
	text := `# Written by pgrun.
[Unit]
StartLimitIntervalSec=0

[Service]
User=` + systemUser(v) + `
Group=` + systemUser(v) + `
EnvironmentFile=
`
	if e.environment != "" {
		text += "Environment=\"" + e.environment + "\"\n"
	}
	return text + `ExecStart=
ExecStart=` + strings.Join(argv, " ") + `
Restart=always
RestartSec=5
# The services come first.
OOMScoreAdjust=500
MemoryMax=512M
LimitCORE=0
CapabilityBoundingSet=
NoNewPrivileges=yes
RestrictSUIDSGID=yes
RestrictNamespaces=yes
LockPersonality=yes
`
}

// serviceSpec describes the exporter for package service. It can be restarted at any time.
func (e exporter) serviceSpec(v *runner.View, arguments []string) service.Service {
	return service.Service{
		Title: e.title, Packages: e.aptPackages(),
		Unit:   modules.Service{Name: e.unitName(v), RestartAtOnce: true, Restart: append([]string{webPath(v)}, e.files...)},
		DropIn: e.renderDropIn(v, arguments), Shield: "ProtectSystem=full\n",
	}
}

func (e exporter) unitName(v *runner.View) string { return e.name + v.Suffix() }

func (e exporter) aptPackages() apt.Packages {
	return apt.Packages{Names: []string{e.name}, Hold: true, Services: []string{e.name}}
}

const (
	kernelUnit    = "pgrun-kernel-metrics.service"
	databasesUnit = "pgrun-databases-metrics"
	unitDir       = "/etc/systemd/system/"
)

//go:embed kernel.service
var kernelService string

//go:embed databases.sql
var databasesSQL string

//go:embed databases.service
var databasesService string

//go:embed databases.timer
var databasesTimer string

// ensureTextMetrics installs the scripts that write kernel and per-database metrics for the textfile collector.
func ensureTextMetrics(ctx context.Context, t *runner.Target) error {
	if !t.Facts.Container && !t.Host.Guest() { // containers and guests use another host's kernel
		// At each boot, this script checks whether the running kernel is the newest.
		script := program.Script(metrics.Kernel(), textfiles.Dir, `"$(uname -r)"`)
		if err := t.Ensure(ctx,
			program.Install(),
			modules.File{Path: configDir + "/kernel.sh", Content: script, Attributes: modules.Root(0o755)},
			modules.File{Path: unitDir + kernelUnit, Content: kernelService, Attributes: modules.Root(0o644)},
			modules.Service{Name: kernelUnit, RestartAtOnce: true,
				Restart: []string{configDir + "/kernel.sh", unitDir + kernelUnit}},
		); err != nil {
			return err
		}
	}
	if !t.Host.In("postgres") {
		return nil
	}
	pg := runner.Section[*postgres.Role](t.View)
	paths := pg.Paths(runner.Section[*cluster.Role](t.View).PostgresVersion, t.Cluster)
	data := map[string]any{"Folder": configDir, "TextFiles": textfiles.Dir, "Bin": paths.Bin, "Socket": paths.Socket,
		"Port": pg.Port}
	// This script runs every ten minutes. An exporter would keep a session in each database, and block DROP DATABASE.
	script := program.Script(metrics.Databases(), `"$PSQL"`, configDir+"/databases.sql")
	return t.Ensure(ctx,
		program.Install(),
		modules.File{Path: configDir + "/databases.sh", Content: script, Attributes: modules.Root(0o755)},
		modules.File{Path: configDir + "/databases.sql", Content: databasesSQL, Attributes: modules.Root(0o644)},
		modules.Template{Path: unitDir + databasesUnit + ".service", Text: databasesService, Data: data,
			Attributes: modules.Root(0o644)},
		modules.File{Path: unitDir + databasesUnit + ".timer", Content: databasesTimer, Attributes: modules.Root(0o644)},
		modules.Service{Name: databasesUnit + ".timer", Starts: databasesUnit + ".service", RestartAtOnce: true,
			Restart: []string{unitDir + databasesUnit + ".timer"}},
	)
}

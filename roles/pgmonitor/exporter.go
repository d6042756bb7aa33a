package pgmonitor

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/metrics"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	// user runs the exporters, and is the database role that they log in as.
	user   = postgres.Monitor
	folder = "/etc/pgrun-monitor"
	// TextFiles is the folder for the metrics of pgrun's own programs, on hosts that are
	// watched. They write as root, so all folders above it are root's: /var/lib/prometheus
	// belongs to a user that an attacker may have.
	TextFiles       = textFilesParent + "/node-exporter"
	textFilesParent = "/var/lib/prometheus-pgrun"
	// allTextFiles matches Debian's folder too, where the operator's programs write. Before
	// version 1.9 the exporter takes one pattern only.
	allTextFiles = "/var/lib/prometheus*/node-exporter"

	nodeExporter     = "prometheus-node-exporter"
	postgresExporter = "prometheus-postgres-exporter"
	poolerExporter   = "prometheus-pgbouncer-exporter"
)

// TextFilesOf is TextFiles for roles that run on guests too. The exporter of the owner does not read
// a guest's folder.
func TextFilesOf(v *runner.View) string { return TextFiles + v.Suffix() }

// account is the user of the system that runs the exporters.
func account(v *runner.View) string { return user + v.Suffix() }

func webPath(v *runner.View) string { return folder + "/web" + v.Suffix() + ".yml" }

// exporter is a program of a Debian package, whose program and unit have the same name.
type exporter struct {
	job, title, name string
	key              string // of the section: its port
	port             int
	files            []string // that it reads when it starts
	environment      string
	arguments        func(ctx context.Context, t *runner.Target) ([]string, error)
}

// exporters are those that a host needs.
func (r *Role) exporters(v *runner.View) []exporter {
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

// poolerArguments have the exporter log in to the console by its socket.
func poolerArguments(_ context.Context, t *runner.Target) ([]string, error) {
	return []string{fmt.Sprintf("--pgBouncer.connectionString=postgres:///pgbouncer?host=/run/pgbouncer&port=%d&user=%s&sslmode=disable",
		runner.Section[*pgbouncer.Role](t.View).Port, user)}, nil
}

// nodeArguments add the state of the services that roles claim, and the addresses that the
// host has. A container has the clock of its machine.
func nodeArguments(_ context.Context, t *runner.Target) ([]string, error) {
	var units []string
	for _, c := range t.Host.Claims {
		for _, name := range c.Units {
			units = append(units, modules.UnitName(name))
		}
	}
	slices.Sort(units)
	files := allTextFiles
	if t.Host.Guest() {
		files = TextFilesOf(t.View)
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

// address is where the exporter answers, with the cluster's certificate if there is one.
func (e exporter) address(v *runner.View) runner.Address {
	a := runner.HTTP(v.Host.Address, e.port)
	if certified(v) {
		a.Scheme = "https"
	}
	return a
}

// webArgument names the file with the certificate and the password. The host's exporter had another
// flag for it before version 1.5, as in Ubuntu 22.04.
func (e exporter) webArgument(ctx context.Context, o *runner.Observer) (string, error) {
	flag := "--web.config.file="
	if e.name == nodeExporter {
		version, err := apt.InstalledVersion(ctx, o, e.name)
		if err != nil {
			return "", err
		}
		if apt.Older(version, "1.5") {
			flag = "--web.config="
		}
	}
	return flag + webPath(o.View), nil
}

// dropIn overrides the package's unit. The exporters only read: what they cannot do, nobody
// can who breaks into them.
func (e exporter) dropIn(v *runner.View, arguments []string) string {
	argv := append([]string{"/usr/bin/" + e.name, "--web.listen-address=" + e.address(v).Host.String()}, arguments...)
	text := `# Written by pgrun.
[Unit]
StartLimitIntervalSec=0

[Service]
User=` + account(v) + `
Group=` + account(v) + `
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

// service is the exporter in the frame of all services. It can restart at any time.
func (e exporter) service(v *runner.View, arguments []string) service.Service {
	return service.Service{
		Title: e.title, Packages: e.packages(),
		Unit:   modules.Service{Name: e.unit(v), RestartAtOnce: true, Restart: append([]string{webPath(v)}, e.files...)},
		DropIn: e.dropIn(v, arguments), Shield: "ProtectSystem=full\n",
	}
}

func (e exporter) unit(v *runner.View) string { return e.name + v.Suffix() }

func (e exporter) packages() apt.Packages {
	return apt.Packages{Names: []string{e.name}, Hold: true, Services: []string{e.name}}
}

const (
	kernelUnit    = "pgrun-kernel-metrics.service"
	databasesUnit = "pgrun-databases-metrics"
	unitFolder    = "/etc/systemd/system/"
)

//go:embed kernel.service
var kernelService string

//go:embed databases.sql
var databasesSQL string

//go:embed databases.service
var databasesService string

//go:embed databases.timer
var databasesTimer string

// watchHost writes the metrics that no exporter has, by small programs of the host: at each
// boot whether the kernel is the newest, and every ten minutes what only a session in each
// database sees. An exporter would keep such sessions, and nobody could drop a database.
func watchHost(ctx context.Context, t *runner.Target) error {
	if !t.Facts.Container && !t.Host.Guest() { // these have the kernel of another host
		script := program.Script(metrics.Kernel(), TextFiles, `"$(uname -r)"`)
		if err := t.Ensure(ctx,
			program.Install(),
			modules.File{Path: folder + "/kernel.sh", Content: script, Attributes: modules.Root(0o755)},
			modules.File{Path: unitFolder + kernelUnit, Content: kernelService, Attributes: modules.Root(0o644)},
			modules.Service{Name: kernelUnit, RestartAtOnce: true,
				Restart: []string{folder + "/kernel.sh", unitFolder + kernelUnit}},
		); err != nil {
			return err
		}
	}
	if !t.Host.In("postgres") {
		return nil
	}
	pg := runner.Section[*postgres.Role](t.View)
	paths := pg.Paths(runner.Section[*cluster.Role](t.View).PostgresVersion, t.Cluster)
	data := map[string]any{"Folder": folder, "TextFiles": TextFiles, "Bin": paths.Bin, "Socket": paths.Socket,
		"Port": pg.Port}
	script := program.Script(metrics.Databases(), `"$PSQL"`, folder+"/databases.sql")
	return t.Ensure(ctx,
		program.Install(),
		modules.File{Path: folder + "/databases.sh", Content: script, Attributes: modules.Root(0o755)},
		modules.File{Path: folder + "/databases.sql", Content: databasesSQL, Attributes: modules.Root(0o644)},
		modules.Template{Path: unitFolder + databasesUnit + ".service", Text: databasesService, Data: data,
			Attributes: modules.Root(0o644)},
		modules.File{Path: unitFolder + databasesUnit + ".timer", Content: databasesTimer, Attributes: modules.Root(0o644)},
		modules.Service{Name: databasesUnit + ".timer", Starts: databasesUnit + ".service", RestartAtOnce: true,
			Restart: []string{unitFolder + databasesUnit + ".timer"}},
	)
}

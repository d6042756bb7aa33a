package pgmonitor

import (
	"context"
	_ "embed"

	"github.com/pgrun/pgrun/internal/verbs/metrics"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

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
			modules.Service{Name: kernelUnit, RestartAtOnce: true, Restart: []string{folder + "/kernel.sh", unitFolder + kernelUnit}},
		); err != nil {
			return err
		}
	}
	if !t.Host.In("postgres") {
		return nil
	}
	pg := runner.Section[*postgres.Role](t.View)
	paths := pg.Paths(runner.Section[*cluster.Role](t.View).PostgresVersion, t.Cluster)
	data := map[string]any{"Folder": folder, "TextFiles": TextFiles, "Bin": paths.Bin, "Socket": paths.Socket, "Port": pg.Port}
	script := program.Script(metrics.Databases(), `"$PSQL"`, folder+"/databases.sql")
	return t.Ensure(ctx,
		program.Install(),
		modules.File{Path: folder + "/databases.sh", Content: script, Attributes: modules.Root(0o755)},
		modules.File{Path: folder + "/databases.sql", Content: databasesSQL, Attributes: modules.Root(0o644)},
		modules.Template{Path: unitFolder + databasesUnit + ".service", Text: databasesService, Data: data, Attributes: modules.Root(0o644)},
		modules.File{Path: unitFolder + databasesUnit + ".timer", Content: databasesTimer, Attributes: modules.Root(0o644)},
		modules.Service{Name: databasesUnit + ".timer", Starts: databasesUnit + ".service", RestartAtOnce: true, Restart: []string{unitFolder + databasesUnit + ".timer"}},
	)
}

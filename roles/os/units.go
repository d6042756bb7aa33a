package os

import (
	"context"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// ownUnits is the prefix of the services, jobs and transient units that pgrun itself defines. systemd applies the
// drop-ins of that name to all of them.
const ownUnits = "pgrun-"

const (
	oomPolicy = writtenByPgrun + `[Service]
# The main process handles the loss of a child. By default, systemd would stop the whole unit.
OOMPolicy=continue
`
	noTaskLimit = `# The program's own settings limit its processes. systemd's default can be below max_connections.
TasksMax=infinity
`
)

// renderUnitLimits leaves systemd's limit of tasks to pgBackRest's server, which has no limit of its own, and forks
// before it authenticates a client.
func renderUnitLimits(unit string) string {
	if strings.HasPrefix(unit, "pgbackrest") {
		return oomPolicy
	}
	return oomPolicy + noTaskLimit
}

// applyUnitLimits sets OOMPolicy and TasksMax. A daemon-reload applies both to running units, so they are not in the
// roles' own drop-ins, whose change makes a restart due.
func (*Role) applyUnitLimits(ctx context.Context, t *runner.Target) error {
	_, units := guardedServices(t.Host)
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		return findUnitLimitsChange(ctx, r, append(units, ownUnits))
	}
	return t.Ensure(ctx, modules.Func{Name: "OOMPolicy and TasksMax of the units", Find: find})
}

func findUnitLimitsChange(ctx context.Context, r modules.Reader, units []string) (*modules.Change, error) {
	var files []modules.File
	var names []string
	for _, unit := range units {
		file := modules.File{
			Path:    "/etc/systemd/system/" + linux.UnitName(unit) + ".d/pgrun_limits.conf",
			Content: renderUnitLimits(unit), Attributes: modules.Root(0o644),
		}
		change, err := file.Check(ctx, r)
		if err != nil {
			return nil, err
		}
		if change == nil {
			continue
		}
		if unit == ownUnits {
			unit += "*"
		}
		files, names = append(files, file), append(names, strings.TrimSuffix(unit, ".service"))
	}
	if len(files) == 0 {
		return nil, nil
	}
	return &modules.Change{
		Label:   modules.Verb("set").Of("OOMPolicy and TasksMax of the units"),
		Summary: "pgrun_limits.conf differs for " + strings.Join(names, ", "),
		Apply:   func(ctx context.Context, h modules.Host) error { return writeDropIns(ctx, h, files) },
	}, nil
}

func writeDropIns(ctx context.Context, h modules.Host, files []modules.File) error {
	for _, file := range files {
		if err := h.MakeDir(ctx, path.Dir(file.Path), modules.Root(0o755)); err != nil {
			return err
		}
		content := modules.Content{Path: file.Path, Data: []byte(file.Content), Attributes: file.Attributes}
		if err := h.WriteFile(ctx, content); err != nil {
			return err
		}
	}
	return h.Job(ctx, "", "daemon-reload")
}

// Package upkeep installs the timer that limits PostgreSQL's log, and ends a shutdown that would never finish.
package upkeep

import (
	"context"
	"strconv"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/upkeep"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	directory = "/etc/systemd/system/"
	service   = "pgrun-postgres-upkeep.service"
	timer     = "pgrun-postgres-upkeep.timer"
)

// Footprint has stop.yml stop the timer only after the server, whose shutdown may need it.
func Footprint() runner.Footprint {
	return runner.Footprint{
		Proof: directory + timer, Stage: runner.StageStore, Units: []string{timer},
		Files: []string{directory + service, directory + timer},
	}
}

// Ensure starts the timer. pgrun's program must be installed.
func Ensure(ctx context.Context, t *runner.Target) error {
	limit := strconv.Itoa(runner.Section[*postgres.Role](t.View).LogMaxMB)
	return t.Ensure(ctx,
		modules.File{Path: directory + service, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Unit]
Description=Limit PostgreSQL's log, and end a shutdown that is stuck
[Service]
Type=oneshot
User=postgres
NoNewPrivileges=yes
ExecStart=` + program.Line(hostcmd.Command(), limit) + `
# journald gets what the command prints, and not each start.
SyslogLevel=notice
LogLevelMax=notice
`},
		modules.File{Path: directory + timer, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Timer]
OnActiveSec=30
OnUnitInactiveSec=30
AccuracySec=1
[Install]
WantedBy=timers.target
`},
		modules.Service{Name: timer, Starts: service},
	)
}

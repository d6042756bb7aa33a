// Package watch installs what pgrun adds to Patroni's failover, and reports its faults. The programs are in
// internal/hostcmd/failover.
package watch

import (
	"context"

	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

const (
	unit     = conf.WatchUnit
	unitPath = "/etc/systemd/system/" + unit
)

// Footprint has stop.yml stop the watch after Patroni, and start.yml start it before.
func Footprint() runner.Footprint {
	return runner.Footprint{
		Proof: unitPath, Stage: runner.StageStore, Units: []string{unit}, Files: []string{unitPath, wrapperRoot},
	}
}

// Ensure runs the watch. Patroni must have loaded the configuration with the proof, on which the watch relies.
func Ensure(ctx context.Context, t *runner.Target, limits failover.Limits) error {
	return t.Ensure(ctx,
		modules.File{Path: unitPath, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Unit]
Description=Watch of the PostgreSQL leader, for an early failover
StartLimitIntervalSec=0
[Service]
User=postgres
ExecStart=` + program.Line(failover.Watch(), limits.Silence.String(), limits.Crash.String()) + `
ExecStopPost=-+` + program.Line(failover.Retag(), "${EXIT_STATUS}") + `
SuccessExitStatus=` + failover.RetagExitCodes + `
Restart=always
RestartSec=500ms
NoNewPrivileges=yes
OOMScoreAdjust=-900
Environment=GOMAXPROCS=1
[Install]
WantedBy=multi-user.target
`},
		modules.Service{Name: unit, Restart: []string{unitPath}, RestartAtOnce: true},
	)
}

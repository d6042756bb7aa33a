package service

import (
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// guestUnit returns the unit file for a guest (a host on another cluster's machine). The other cluster already uses the
// package's unit. The drop-in sets the user and the command.
func (s Service) guestUnit(v *runner.View) modules.Module {
	return modules.File{Path: "/etc/systemd/system/" + linux.UnitName(s.Unit.Name), Attributes: modules.Root(0o644),
		Content: `# Written by pgrun.
[Unit]
Description=` + s.Title + ` for ` + v.Cluster + `
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0
[Service]
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
`}
}

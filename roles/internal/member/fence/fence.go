// Package fence installs and reads the guard that stops a member once the other region has taken over.
package fence

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// Path is the configuration of the guard.
	Path = "/etc/patroni/fencing.json"
	// MarkPath is a file that exists while the member is fenced. It must be visible to the user postgres.
	MarkPath  = "/etc/patroni/fenced"
	fenceUnit = "pgrun-fence"
	units     = "/etc/systemd/system/"
)

const fenceTimer = `# Written by pgrun.
[Unit]
Description=Fencing of PostgreSQL after a failover to the other region
[Timer]
OnActiveSec=1
OnUnitInactiveSec=5
AccuracySec=100ms
[Install]
WantedBy=timers.target
`

func fenceService() string {
	return `# Written by pgrun.
[Unit]
Description=Fencing of PostgreSQL after a failover to the other region
StartLimitIntervalSec=0
[Service]
Type=oneshot
ExecStart=` + program.Line(hostcmd.Fence(), Path) + `
TimeoutStartSec=10min
# Its start and end would fill the journal.
LogLevelMax=notice
SyslogLevel=warning
`
}

// MayLead extends Patroni's pre_promote command with a check that the other cluster has not taken over. The command
// must have the form sh -c '...'. Only the exit status ExitSuperseded blocks a promotion, so that a missing or broken
// pgrun binary does not prevent a failover.
func MayLead(v *runner.View, prePromote string) string {
	if v.Partner().Name == "" {
		return prePromote
	}
	return fmt.Sprintf("%s && { %s; test $? -ne %d; }'", strings.TrimSuffix(prePromote, "'"),
		program.Line(hostcmd.Superseded(), Path), hostcmd.ExitSuperseded)
}

// Ensure installs a timer that stops this member as soon as it detects that the other cluster has taken over.
// Call it after program.Install.
func Ensure(ctx context.Context, t *runner.Target) error {
	own := modules.Root(0o644)
	timer := modules.File{Path: units + fenceUnit + ".timer", Content: fenceTimer, Attributes: own}
	service := modules.File{Path: units + fenceUnit + ".service", Content: fenceService(), Attributes: own}
	if t.Partner().Name == "" {
		info, err := modules.Lookup(ctx, t, Path)
		if info == nil {
			return err
		}
		timer.Absent, service.Absent = true, true
		return t.Ensure(ctx, modules.Service{Name: fenceUnit + ".timer", Stopped: true, Disabled: true}, timer, service,
			modules.File{Path: Path, Absent: true})
	}
	pg := postgres.Wanted(t.View)
	f := hostcmd.Fencing{
		Cluster: t.Cluster, Data: pg.Data, Bin: pg.Bin, Mark: MarkPath, Authority: pki.FolderOf(t.View).Sides(),
		Partner: rest.SideURLs(t.Partner().Group("postgres")),
	}
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return t.Ensure(ctx, modules.File{Path: Path, Content: string(text) + "\n", Attributes: own}, service, timer,
		modules.Service{
			Name: fenceUnit + ".timer", Starts: fenceUnit + ".service", Restart: []string{timer.Path}, RestartAtOnce: true,
		})
}

// Refuse refuses to start a member that is fenced.
func Refuse(ctx context.Context, t *runner.Target) error { return Check(ctx, t.Observer) }

// IsSet reports whether the member is fenced.
func IsSet(ctx context.Context, r modules.Reader) (bool, error) {
	mark, err := modules.Lookup(ctx, r, MarkPath)
	return mark != nil, err
}

// Check is RefuseFenced for a caller that only reads.
func Check(ctx context.Context, o *runner.Observer) error {
	fenced, err := IsSet(ctx, o)
	if !fenced {
		return err
	}
	return runner.Refusing("%s is fenced, because the other region has taken over by a failover", o.Cluster).
		Next("to make this cluster the standby, run `pgrun region-rejoin.yml -e consent=%s`", o.Cluster).
		Next("until this cluster has rejoined, exclude its hosts with --limit")
}

// Footprint returns what fencing has on a member.
func Footprint() runner.Footprint { return footprint.Timer(fenceUnit, Path, MarkPath) }

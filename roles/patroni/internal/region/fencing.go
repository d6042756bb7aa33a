package region

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	fencingPath = "/etc/patroni/fencing.json"
	// markPath exists while the member is fenced. postgres must be able to see it.
	markPath  = "/etc/patroni/fenced"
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
ExecStart=` + program.Line(hostcmd.Fence(), fencingPath) + `
TimeoutStartSec=10min
# Its start and end would fill the journal.
LogLevelMax=notice
SyslogLevel=warning
`
}

// MayLead adds to Patroni's pre_promote, which is sh -c with a quoted script. Only a clear verdict stops a promotion:
// none depends on pgrun's binary.
func MayLead(v *runner.View, prePromote string) string {
	if v.Partner().Name == "" {
		return prePromote
	}
	return fmt.Sprintf("%s && { %s; test $? -ne %d; }'", strings.TrimSuffix(prePromote, "'"),
		program.Line(hostcmd.Superseded(), fencingPath), hostcmd.ExitSuperseded)
}

// EnsureFencing has a timer stop this member as soon as it learns that the other side has taken over. It comes after
// program.Install.
func EnsureFencing(ctx context.Context, t *runner.Target) error {
	own := modules.Root(0o644)
	timer := modules.File{Path: units + fenceUnit + ".timer", Content: fenceTimer, Attributes: own}
	service := modules.File{Path: units + fenceUnit + ".service", Content: fenceService(), Attributes: own}
	if t.Partner().Name == "" {
		there, err := modules.Lookup(ctx, t, fencingPath)
		if there == nil {
			return err
		}
		timer.Absent, service.Absent = true, true
		return t.Ensure(ctx, modules.Service{Name: fenceUnit + ".timer", Stopped: true, Disabled: true}, timer, service,
			modules.File{Path: fencingPath, Absent: true})
	}
	pg := postgres.Wanted(t.View)
	f := hostcmd.Fencing{
		Cluster: t.Cluster, Data: pg.Data, Bin: pg.Bin, Mark: markPath, Authority: pki.FolderOf(t.View).Sides(),
		Partner: rest.SideURLs(t.Partner().Group("postgres")),
	}
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return t.Ensure(ctx, modules.File{Path: fencingPath, Content: string(text) + "\n", Attributes: own}, service, timer,
		modules.Service{
			Name: fenceUnit + ".timer", Starts: fenceUnit + ".service", Restart: []string{timer.Path}, RestartAtOnce: true,
		})
}

// RefuseFenced refuses to start a member that is fenced.
func RefuseFenced(ctx context.Context, t *runner.Target) error { return refuseFenced(ctx, t.Observer) }

func fenced(ctx context.Context, r modules.Reader) (bool, error) {
	mark, err := modules.Lookup(ctx, r, markPath)
	return mark != nil, err
}

func refuseFenced(ctx context.Context, o *runner.Observer) error {
	is, err := fenced(ctx, o)
	if !is {
		return err
	}
	return runner.Refusing("%s is fenced, since the other region has taken over by a failover", o.Cluster).
		Next("make it the standby: `pgrun region-rejoin.yml -e consent=%s`", o.Cluster).
		Next("until then, leave its hosts out with --limit")
}

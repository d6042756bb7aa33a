// Package endpoints makes a host refuse connections to a client port while that port has no backend. If a client's
// connection string lists both a cluster and its standby cluster, the refusal makes the client try the other cluster.
// An import closes the ports likewise. See docs/regions.md and docs/import.md.
package endpoints

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/fault"
	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

const (
	// SettingsPath is the JSON file with hostcmd.Endpoints.
	SettingsPath = "/etc/pgrun-endpoints.json"
	// PoolerPath is the JSON file with hostcmd.Pooler.
	PoolerPath = "/etc/pgrun-endpoints-pooler.json"

	unit    = "pgrun-endpoints"
	unitDir = "/etc/systemd/system/"
)

const timerText = `# Written by pgrun.
[Unit]
Description=Ports for clients are closed while they lead nowhere
[Timer]
OnActiveSec=1
OnUnitInactiveSec=2
AccuracySec=100ms
[Install]
WantedBy=timers.target
`

func serviceText(command string) string {
	return `# Written by pgrun.
[Unit]
Description=Ports for clients are closed while they lead nowhere
StartLimitIntervalSec=0
[Service]
Type=oneshot
ExecStart=` + command + `
TimeoutStartSec=2min
StandardOutput=null
# Its start and end would fill the journal.
LogLevelMax=notice
SyslogLevel=warning
`
}

// Install sets up a systemd timer that opens or closes the client ports as the cluster's state changes.
func Install(ctx context.Context, t *runner.Target, e hostcmd.Endpoints) error {
	steps := []modules.Module{tools.Nftables(), program.Install(), jsonFile(SettingsPath, e)}
	return t.Ensure(ctx, append(steps, timerSteps(unit, program.Line(hostcmd.UpdateEndpoints(), SettingsPath))...)...)
}

func timerSteps(name, command string) []modules.Module {
	own, timer := modules.Root(0o644), name+".timer"
	return []modules.Module{
		modules.File{Path: unitDir + name + ".service", Content: serviceText(command), Attributes: own},
		modules.File{Path: unitDir + timer, Content: timerText, Attributes: own},
		modules.Service{Name: timer, Starts: name + ".service", Restart: []string{unitDir + timer}, RestartAtOnce: true},
	}
}

// DescribePooler writes the details of this host's PgBouncer to a file, for the timer that [Install] sets up.
func DescribePooler(ctx context.Context, t *runner.Target, p hostcmd.Pooler) error {
	return t.Ensure(ctx, jsonFile(PoolerPath, p))
}

func jsonFile[T hostcmd.Endpoints | hostcmd.ImportPorts | hostcmd.Pooler](path string, content T) modules.File {
	text, _ := json.MarshalIndent(content, "", "  ") // these types cannot fail
	// Only root may open the file, because any user who could open it could lock it and so block the timer.
	return modules.File{Path: path, Content: string(text) + "\n", Attributes: modules.Root(0o600)}
}

// Remove undoes [Install] and opens all client ports. It does nothing if the timer is not installed.
func Remove(ctx context.Context, t *runner.Target) error {
	installed, err := modules.Lookup(ctx, t, SettingsPath)
	if err != nil {
		return err
	}
	if installed == nil {
		return nil
	}
	steps := stopSteps(unit, hostcmd.EndpointsTable, "there is no partner cluster")
	for _, path := range []string{unitDir + unit + ".timer", unitDir + unit + ".service", PoolerPath, SettingsPath} {
		steps = append(steps, modules.File{Path: path, Absent: true})
	}
	return t.Ensure(ctx, steps...)
}

// stopSteps stop a timer, and delete its table.
func stopSteps(name, table, why string) []modules.Module {
	table = "table inet " + table + "\n"
	open := func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"nft", "--file", "-"}, Stdin: []byte(table + "delete " + table)})
		return err
	}
	stop := func(ctx context.Context, r modules.Reader) (*modules.Change, error) { return stopService(ctx, r, name) }
	return []modules.Module{
		modules.Service{Name: name + ".timer", Stopped: true, Disabled: true},
		modules.Func{Name: "stop the last run of " + name, Find: stop},
		modules.Always("open all client ports", modules.Change{Summary: why, Apply: open,
			Label: modules.Verb("open").Of("all client ports").Because(why)}),
	}
}

func stopService(ctx context.Context, r modules.Reader, name string) (*modules.Change, error) {
	u, err := r.Unit(ctx, name+".service")
	if err != nil {
		return nil, err
	}
	if u.ActiveState != "activating" {
		return nil, nil
	}
	stop := func(ctx context.Context, h modules.Host) error { return h.Job(ctx, name+".service", "stop") }
	return &modules.Change{Summary: "it could close the ports again", Apply: stop,
		Label: modules.VerbStop.Of(name + ".service")}, nil
}

// Update opens or closes the client ports now, without waiting for the systemd timer. It returns the closed ports.
func Update(ctx context.Context, h modules.Host) (closed []int, err error) {
	argv := program.ArgvNow(ctx, h, hostcmd.UpdateEndpoints(), SettingsPath, "now")
	result, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: 2 * time.Minute})
	if err != nil {
		return nil, modules.Hint(err, "closing the ports of a standby cluster needs nftables; "+
			"a container also needs the capability NET_ADMIN")
	}
	if err := json.Unmarshal(result.Stdout, &closed); err != nil {
		return nil, fmt.Errorf("cannot read the list of closed ports: %w", err)
	}
	return closed, nil
}

// settleTimeout is longer than the time that HAProxy needs to detect a lost server with its slowest health checks.
const settleTimeout = 15 * time.Second

// Settle updates the firewall rules repeatedly until the given port is open or closed, as requested. It returns nil on
// a timeout.
func Settle(ctx context.Context, h modules.Host, port int, open bool) error {
	// Bounded: the rules follow a role that the member already has.
	// The port may never close: ports stay open in a cluster that is only temporarily without a primary.
	return poll.Retry(ctx, modules.Pause, 300*time.Millisecond, settleTimeout, func() (bool, error) {
		closed, err := Update(ctx, h)
		return err == nil && slices.Contains(closed, port) == open, err
	})
}

// Faults returns a fault if the timer that [Install] sets up is not running, or if its service has failed.
func Faults(ctx context.Context, o *runner.Observer) ([]runner.Finding, error) {
	timer, err := o.Unit(ctx, unit+".timer")
	if err != nil {
		return nil, err
	}
	const effect = "Clients may not find the cluster that accepts writes."
	f := runner.Finding{Code: fault.EndpointsStale}
	if !timer.Running() {
		return []runner.Finding{f.Cure(unit+".timer is not running", advice.Run("site.yml")).Explain(effect)}, nil
	}
	service, err := o.Unit(ctx, unit+".service")
	if err != nil {
		return nil, err
	}
	if service.ActiveState == "failed" {
		return []runner.Finding{f.Cure(unit+".service has failed", journald.NoCure(o.Host.Name, unit)).
			Explain(effect+" On %s, %s", o.Host.Name, journald.Quote(ctx, o, unit, service.Started))}, nil
	}
	return nil, nil
}

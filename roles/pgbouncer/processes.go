package pgbouncer

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/pooler"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// process identifies, by its peer_id, one of the PgBouncer processes that share the port. The first process is the
// package's service, and starting it also starts the others.
type process int

const (
	first        process = 1
	maxProcesses process = 32
)

// Unit is the process's service.
func (p process) Unit() string {
	if p == first {
		return unit
	}
	return fmt.Sprintf("pgbouncer-process@%d.service", p)
}

// Sockets is the directory with the process's console socket.
func (p process) Sockets() string {
	if p == first {
		return "/run/pgbouncer"
	}
	return fmt.Sprintf("/run/pgbouncer-process-%d", p)
}

// Config returns the path of the process's own configuration file, used if there are several processes. That file
// includes the common configuration.
func (p process) Config() string { return fmt.Sprintf("/etc/pgbouncer/process-%d.ini", p) }

// wantedProcesses returns the processes that the host should run.
func (r *Role) wantedProcesses() []process {
	all := []process{first}
	for p := first + 1; p <= min(process(r.Processes), maxProcesses); p++ {
		all = append(all, p)
	}
	return all
}

func unitNames(all []process) []string {
	return lists.Map(all, func(p process) string { return p.Unit() })
}

// runningProcesses returns the first PgBouncer process, running or not, plus all others that are running.
func runningProcesses(ctx context.Context, r modules.Reader) ([]process, error) {
	// A process's socket directory exists only while the process runs.
	all, err := processesWith(ctx, r, process.Sockets)
	return slices.Compact(append([]process{first}, all...)), err
}

// processesWith returns each process p for which the path place(p) exists.
func processesWith(ctx context.Context, r modules.Reader, place func(process) string) ([]process, error) {
	names, err := r.ReadDir(ctx, path.Dir(place(first)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []process
	for p := first; p <= maxProcesses; p++ {
		if slices.Contains(names, path.Base(place(p))) {
			list = append(list, p)
		}
	}
	return list, err
}

// reconnectCommand returns a shell command that sends RECONNECT to every PgBouncer process.
func (r *Role) reconnectCommand() string {
	// Any output would go to Patroni's log, where it could be mistaken for pg_rewind's.
	const silent = " >/dev/null 2>&1"
	reconnect := func(sockets string) string {
		return "timeout 10 " + program.Line(pooler.Reconnect(), sockets, strconv.Itoa(r.Port))
	}
	if r.Processes == 1 {
		return reconnect(first.Sockets()) + silent
	}
	// Find the processes by their socket directories, because more may be running than are configured.
	return "for sockets in " + first.Sockets() + "*; do " + reconnect("$sockets") + "; done" + silent
}

const siblingPath = "/etc/systemd/system/pgbouncer-process@.service"

//go:embed process.service
var siblingText string

//go:embed process.ini.tmpl
var processText string

// dropInHeader returns the opening lines of PgBouncer's systemd drop-in.
func (r *Role) dropInHeader() string {
	others := r.wantedProcesses()[1:]
	if len(others) == 0 {
		return "# Written by pgrun.\n[Service]\n"
	}
	// The first process gets its own configuration file, so that the peer settings take effect only at a restart. After a
	// mere reload, connected clients would not know the peer_id, and their cancel requests would be lost.
	return "# Written by pgrun.\n[Unit]\nWants=" + strings.Join(unitNames(others), " ") +
		"\n\n[Service]\nExecStart=\nExecStart=/usr/sbin/pgbouncer " + first.Config() + "\n"
}

// processFiles returns two lists of steps. The first writes the files of each configured PgBouncer process. The second
// removes the files of processes that are no longer configured.
func (r *Role) processFiles(ctx context.Context, t *runner.Target) (files, surplus []modules.Module, err error) {
	configured, err := processesWith(ctx, t, process.Config)
	if err != nil || r.Processes == 1 && len(configured) == 0 {
		return nil, nil, err
	}
	now, err := runningProcesses(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	// Surplus processes run until the next restart, so no connections are lost. While they run, the first process keeps
	// its multi-process configuration.
	n := max(r.Processes, len(now))
	if n == 1 {
		surplus = append(surplus, modules.File{Path: siblingPath, Absent: true})
	}
	for _, p := range configured {
		if n == 1 || int(p) > r.Processes {
			surplus = append(surplus, modules.File{Path: p.Config(), Absent: true})
		}
	}
	if r.Processes > 1 {
		files = r.multiProcessFiles(t.Observer, n)
	}
	return files, surplus, nil
}

// multiProcessFiles returns the files for several processes, with the pools divided by n.
func (r *Role) multiProcessFiles(o *runner.Observer, n int) []modules.Module {
	s := r.serviceSpec(o.View)
	s.DropIn = r.unitText(o.View, siblingText, "pgbouncer-process-%i")
	steps := []modules.Module{modules.File{Path: siblingPath, Content: s.DropInFile(o).Content,
		Attributes: modules.Root(0o644)}}
	for _, p := range r.wantedProcesses() {
		steps = append(steps,
			modules.Template{Path: p.Config(), Text: processText, Attributes: privateAttributes(), Data: map[string]any{
				"Process": p, "Peers": r.wantedProcesses(), "Port": r.Port, "Databases": listedDatabases(o.View),
				"Server": lookupConninfo(o.View), "FormatLimits": r.formatLimits(o.View, n),
				"Unnamed": r.sizesFallback(o.View), "Users": r.listUserLines(o.View, n), "FormatMode": r.formatPoolMode,
			}})
	}
	return steps
}

// sibling is a process other than the first. It can bind the port only after the first process has been started with
// port sharing, so it waits for any pending restart of the first process.
type sibling struct {
	modules.Service
	first modules.Service
}

// Check returns the change that this additional PgBouncer process needs. It returns nil while a restart of the first
// process is pending, because the port may not be shared yet.
func (m sibling) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	if _, due, err := m.first.Stale(ctx, r); err != nil || len(due) > 0 {
		return nil, err
	}
	return m.Service.Check(ctx, r)
}

// extraServices returns the services of the configured processes other than the first.
func (r *Role) extraServices(v *runner.View) []modules.Service {
	var list []modules.Service
	for _, p := range r.wantedProcesses()[1:] {
		s := service.Service{Packages: aptPackages(v), Unit: modules.Service{Name: p.Unit(), Restart: []string{siblingPath}}}
		list = append(list, s.Running())
	}
	return list
}

func (r *Role) siblingSteps(v *runner.View) []modules.Module {
	var list []modules.Module
	for _, other := range r.extraServices(v) {
		list = append(list, sibling{other, r.serviceSpec(v).Running()})
	}
	return list
}

// findFaults returns the faults of a running pooler. One whose console fails has only causes.
func (r *Role) findFaults(ctx context.Context, o *runner.Observer, unhealthy error) ([]runner.Finding, error) {
	causes, err := r.findCauses(ctx, o, unhealthy)
	if unhealthy != nil {
		return causes, err
	}
	missing, unread := r.missingProcesses(ctx, o)
	return append(causes, missing...), cmp.Or(err, unread)
}

// missingProcesses reports the processes that should be running but are not.
func (r *Role) missingProcesses(ctx context.Context, o *runner.Observer) ([]runner.Finding, error) {
	var faults []runner.Finding
	for _, m := range r.siblingSteps(o.View) {
		change, err := m.Check(ctx, o)
		if err != nil {
			return nil, err
		}
		if change != nil {
			f := runner.Finding{Code: fault.PoolerProcessMissing, Object: m.String()}
			faults = append(faults, f.Cure("PgBouncer has fewer processes than it should",
				advice.Run("site.yml")).Explain("The %s is not as configured (%s).", m, change.Summary))
		}
	}
	return faults, nil
}

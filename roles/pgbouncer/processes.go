package pgbouncer

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// process is one of those that share the port, by its peer_id. The first is the package's
// service, and the others start with it.
type process int

const (
	first         process = 1
	mostProcesses process = 32
)

// Unit is the process's service.
func (p process) Unit() string {
	if p == first {
		return unit
	}
	return fmt.Sprintf("pgbouncer-process@%d.service", p)
}

// Sockets is the folder with the socket of the process's own console.
func (p process) Sockets() string {
	if p == first {
		return "/run/pgbouncer"
	}
	return fmt.Sprintf("/run/pgbouncer-process-%d", p)
}

// Config is the configuration of one of several processes. It includes the common one.
func (p process) Config() string { return fmt.Sprintf("/etc/pgbouncer/process-%d.ini", p) }

// processes are those that the host is to have.
func (r *Role) processes() []process {
	all := []process{first}
	for p := first + 1; p <= min(process(r.Processes), mostProcesses); p++ {
		all = append(all, p)
	}
	return all
}

func units(all []process) []string {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Unit()
	}
	return names
}

// running returns the processes that run, and the first in any case. The folder of a process's
// socket is there as long as the process.
func running(ctx context.Context, r modules.Reader) ([]process, error) {
	all, err := having(ctx, r, process.Sockets)
	return slices.Compact(append([]process{first}, all...)), err
}

// having returns the processes that have a file or folder.
func having(ctx context.Context, r modules.Reader, place func(process) string) ([]process, error) {
	names, err := r.ReadDir(ctx, path.Dir(place(first)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []process
	for p := first; p <= mostProcesses; p++ {
		if slices.Contains(names, path.Base(place(p))) {
			list = append(list, p)
		}
	}
	return list, err
}

// reconnect has every process connect anew. Of several, those that are no longer wanted run
// until the restart, so it goes by the folders of their sockets. It prints nothing: Patroni runs it,
// and what a PgBouncer answers must not look like a line of pg_rewind in Patroni's journal.
func (r *Role) reconnect() string {
	const silent = " >/dev/null 2>&1"
	const command = "PGPASSFILE=/nonexistent timeout 10 psql -X -q -w -h %s -p %d -U postgres -d pgbouncer -c RECONNECT"
	if r.Processes == 1 {
		return fmt.Sprintf(command, first.Sockets(), r.Port) + silent
	}
	return "for sockets in " + first.Sockets() + "*; do " + fmt.Sprintf(command, "$sockets", r.Port) + "; done" + silent
}

const siblingPath = "/etc/systemd/system/pgbouncer-process@.service"

//go:embed process.service
var siblingText string

//go:embed process.ini.tmpl
var processText string

// begin is how the drop-in begins. The first of several processes gets a configuration of its
// own too: what it needs must not come to it by a reload, before it restarts. Its clients would
// not know of its peer_id, and their requests to cancel would get lost.
func (r *Role) begin() string {
	others := r.processes()[1:]
	if len(others) == 0 {
		return "# Written by pgrun.\n[Service]\n"
	}
	return "# Written by pgrun.\n[Unit]\nWants=" + strings.Join(units(others), " ") +
		"\n\n[Service]\nExecStart=\nExecStart=/usr/sbin/pgbouncer " + first.Config() + "\n"
}

// processFiles are the files that only several processes have, and the surplus ones. A process
// that is no longer wanted loses its own: it runs until the restart that is due then, and does
// not start again. Until then the first stays one of several, and all keep their connections.
func (r *Role) processFiles(ctx context.Context, t *runner.Target) (files, surplus []modules.Module, err error) {
	configured, err := having(ctx, t, process.Config)
	if err != nil || r.Processes == 1 && len(configured) == 0 {
		return nil, nil, err
	}
	now, err := running(ctx, t)
	if err != nil {
		return nil, nil, err
	}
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
		files = r.shared(t.Observer, n)
	}
	return files, surplus, nil
}

// shared are the files of processes that share the connections of n.
func (r *Role) shared(o *runner.Observer, n int) []modules.Module {
	s := r.service(o.View)
	s.DropIn = r.lines(o.View, siblingText, "pgbouncer-process-%i")
	steps := []modules.Module{modules.File{Path: siblingPath, Content: s.DropInFile(o).Content,
		Attributes: modules.Root(0o644)}}
	for _, p := range r.processes() {
		steps = append(steps,
			modules.Template{Path: p.Config(), Text: processText, Attributes: private(), Data: map[string]any{
				"Process": p, "Peers": r.processes(), "Port": r.Port, "Databases": names(o.View),
				"Server": server(o.View), "PoolSize": r.poolSize(o.View, n),
				"Unnamed": unnamed(o.View),
			}})
	}
	return steps
}

// sibling is a process besides the first. It can have the port only if the first has started to
// share it, so it waits for a restart that is due.
type sibling struct {
	modules.Service
	first modules.Service
}

// Check is the service's.
func (m sibling) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	if _, due, err := m.first.Stale(ctx, r); err != nil || len(due) > 0 {
		return nil, err
	}
	return m.Service.Check(ctx, r)
}

// others are the services of the processes besides the first that the host is to have.
func (r *Role) others(v *runner.View) []modules.Service {
	var list []modules.Service
	for _, p := range r.processes()[1:] {
		s := service.Service{Packages: packages(v), Unit: modules.Service{Name: p.Unit(), Restart: []string{siblingPath}}}
		list = append(list, s.Running())
	}
	return list
}

func (r *Role) siblings(v *runner.View) []modules.Module {
	var list []modules.Module
	for _, other := range r.others(v) {
		list = append(list, sibling{other, r.service(v).Running()})
	}
	return list
}

// away names the processes that should run and do not.
func (r *Role) away(ctx context.Context, o *runner.Observer) ([]string, error) {
	var faults []string
	for _, m := range r.siblings(o.View) {
		change, err := m.Check(ctx, o)
		if err != nil {
			return nil, err
		}
		if change != nil {
			faults = append(faults, fmt.Sprintf("PgBouncer has fewer processes than it should: look at the %s (%s), "+
				"or run site.yml", m, change.Summary))
		}
	}
	return faults, nil
}

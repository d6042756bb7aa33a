package pggauge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
)

// Activity is work that may do no I/O for long, such as a query of the catalogs. Its pulse is its use of the CPU.
type Activity struct {
	What string
	// Count, if Unit is set, returns how far the work is. It runs beside the work.
	Unit  gauge.Unit
	Count func(context.Context) (done, total int64)

	// The processes that do the work. Each field may be empty.
	Argv  []string // a program, with its descendants
	Roles []string // the busy sessions of these roles on a Unix socket
	Port  string   // the startup process and the checkpointer of a server that was started with -p

	Timeout time.Duration // of a standstill; 0 is gauge.Standstill
}

// WatchSessions runs SQL as the superuser for as long as a session of that role works.
func WatchSessions(ctx context.Context, r modules.Reader, what string, work func(context.Context) error) error {
	return Activity{What: what, Roles: []string{pgusers.Superuser}}.Watch(ctx, r, work)
}

// Watch is gauge.Watch for the activity. The error of a standstill has its cause, if that can be read.
func (a Activity) Watch(ctx context.Context, r modules.Reader, work func(context.Context) error) error {
	var pulse cpuPulse
	var cause string // read meanwhile, since a standstill ends the processes
	read := func(ctx context.Context) (gauge.Reading, error) {
		reading := gauge.Reading{What: a.What, Unit: a.Unit}
		if a.Unit != "" {
			reading.Done, reading.Total = a.Count(ctx)
		}
		workers := a.selectWorkers(listProcesses(ctx, r))
		if ctx.Err() == nil {
			cause = cmp.Or(workers.explainStandstill(), workers.explainLock())
		}
		reading.Pulse = pulse.read(ctx, r, workers)
		return reading, nil
	}
	return AddCause(gauge.Watch(ctx, cmp.Or(a.Timeout, gauge.Standstill), read, work), func() string { return cause })
}

// Exec runs a command for as long as it, or another process of the activity, works. Its step needs gauge.Deadline.
func (a Activity) Exec(ctx context.Context, h modules.Host, c modules.Command) (result *modules.Result, err error) {
	a.Argv, c.Deadline = c.Argv, gauge.Deadline
	err = a.Watch(ctx, h, func(ctx context.Context) (err error) {
		result, err = h.Exec(ctx, c)
		return err
	})
	return result, err
}

// AddCause adds what explain returns to the error of a standstill. Other errors stay as they are.
func AddCause(err error, explain func() string) error {
	if _, isStill := errors.AsType[*gauge.StandstillError](err); !isStill {
		return err
	}
	if cause := explain(); cause != "" {
		return fmt.Errorf("%w: %s", err, cause)
	}
	return err
}

func (a Activity) selectWorkers(all processes) processes {
	// pg_ctl polls while it waits, and a server that it starts is its child until then.
	programs := all.keep(func(p Process) bool { return p.Name != "pg_ctl" || p.State == "T" }).
		selectTrees(func(p Process) bool { return slices.Equal(p.Args, a.Argv) })
	servers := all.keep(func(p Process) bool {
		return a.Port != "" && p.isPostgres() && slices.Contains(p.Args, a.Port)
	})
	return append(programs, all.keep(func(p Process) bool {
		return slices.ContainsFunc(a.Roles, p.isLocalSession) ||
			slices.ContainsFunc(servers, WithPID(p.Parent)) && p.backendType() != ""
	})...)
}

func (p Process) isLocalSession(role string) bool {
	return p.isPostgres() && strings.Contains(p.Args[0], ": "+role+" ") && strings.Contains(p.Args[0], " [local]")
}

// restingTitle matches a session that does not work now. Patroni's is idle between its short queries.
var restingTitle = regexp.MustCompile(` \[local\] (idle|.* waiting)`)

func (all processes) explainLock() string {
	for _, p := range all {
		if strings.HasSuffix(p.Args[0], " waiting") {
			return fmt.Sprintf("process %d waits for a lock, whose holder `SELECT pg_blocking_pids(%[1]d)` names", p.PID)
		}
	}
	return ""
}

// cpuPulse counts the readings at which processes had worked since the one before.
type cpuPulse struct {
	beats   int64
	used    map[int]int64 // by PID
	flushed int64         // pages that the kernel had written
}

func (c *cpuPulse) read(ctx context.Context, r modules.Reader, workers processes) int64 {
	const pageBytes = 4096
	used, flushed := map[int]int64{}, readFlushedPages(ctx, r)
	isFlushing := (flushed-c.flushed)*pageBytes >= pulseBytes
	for _, p := range workers {
		if restingTitle.MatchString(p.Args[0]) {
			continue
		}
		used[p.PID] = p.cpu
		// During syncfs, the kernel does the work.
		if before, isKnown := c.used[p.PID]; isKnown && (p.cpu != before || p.State == "D" && isFlushing) {
			c.beats++
		}
	}
	c.used, c.flushed = used, flushed
	return c.beats + 1 // 0 would be unknown
}

func readFlushedPages(ctx context.Context, r modules.Reader) (pages int64) {
	text, _ := r.ReadFile(ctx, "/proc/vmstat", 0)
	_, rest, _ := strings.Cut(string(text), "\nnr_written ")
	_, _ = fmt.Sscan(rest, &pages)
	return pages
}

// Package stall finds out whether a proxy that systemd calls active accepts connections, and why not.
package stall

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

const (
	// timeout is how long a proxy may take for a request that needs no server.
	timeout = 8 * time.Second
	// quickTimeout is how long to wait before the kernel is asked whether the proxy accepts clients at all.
	quickTimeout = 700 * time.Millisecond
	// loadedAttempts is how many requests must time out on an overloaded machine.
	loadedAttempts = 3
	// filesPerClient counts the client's connection and the one to its server.
	filesPerClient = 2
)

// Proxy is a service that passes clients on.
type Proxy struct {
	Title, Unit, User string
	// HasWorker is set if the newest child of the main process serves the clients.
	HasWorker bool
	// Serves is what clients do through it.
	Serves runner.Ability
	// Probe sends it a request that needs no server.
	Probe func(context.Context) error
	// IsStuck, if set, reports whether connections wait unaccepted at all clients' ports. A proxy that sleeps meanwhile
	// is not short of CPU, so no longer wait is needed: its fault is AtLimit. If the clients' ports work, it is Unseen.
	IsStuck         func(context.Context) bool
	AtLimit, Unseen func() runner.Finding
}

// Find returns the fault of a proxy that accepts no connections. It leaves other errors to the role's status.
//
// Bounded: by timeout and loadedAttempts.
func (p Proxy) Find(ctx context.Context, o *runner.Observer) []runner.Finding {
	pid := p.findProcess(ctx, o)
	if pid == 0 {
		return nil
	}
	if causes := p.findCauses(ctx, o, pid); len(causes) > 0 {
		return causes
	}
	if p.IsStuck != nil {
		if !p.isSilent(ctx, quickTimeout) {
			return nil
		}
		if p.IsStuck(ctx) && isAsleep(ctx, o, pid) {
			return []runner.Finding{p.AtLimit()}
		}
	}
	for attempts := 1; p.isSilent(ctx, timeout); attempts++ {
		if causes := p.findCauses(ctx, o, pid); len(causes) > 0 {
			return causes
		}
		if attempts == loadedAttempts || !isOverloaded(ctx, o) {
			return []runner.Finding{p.describeSilence(ctx, o, pid, time.Duration(attempts)*timeout)}
		}
	}
	return nil
}

// findProcess returns the process that accepts clients, or 0 if the unit is not active.
func (p Proxy) findProcess(ctx context.Context, r modules.Reader) int {
	u, err := r.Unit(ctx, p.Unit)
	if err != nil {
		return 0
	}
	if u.ActiveState != "active" {
		return 0
	}
	pid := u.MainPID
	if p.HasWorker {
		for child := range strings.FieldsSeq(readProc(ctx, r, pid, fmt.Sprintf("task/%d/children", pid))) {
			pid, _ = strconv.Atoi(child)
		}
	}
	return pid
}

func (p Proxy) isSilent(ctx context.Context, within time.Duration) bool {
	asking, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if err := p.Probe(asking); err == nil {
		return false
	}
	due, _ := asking.Deadline() // a dial can time out before the context does
	return ctx.Err() == nil && (errors.Is(asking.Err(), context.DeadlineExceeded) || time.Now().After(due))
}

func (p Proxy) newFinding() runner.Finding {
	return runner.Finding{
		Code: fault.ServiceHangs, Object: linux.UnitName(p.Unit), Layer: runner.LayerClients, Kind: runner.FaultCause,
		Broken: true, Stops: p.Serves,
	}
}

// findCauses returns what /proc shows to be wrong with the process.
func (p Proxy) findCauses(ctx context.Context, o *runner.Observer, pid int) []runner.Finding {
	f := p.newFinding()
	if strings.Contains(readProc(ctx, o, pid, "stat"), ") T ") {
		cure := advice.Say("to resume the process, ").RunOn(o.Host.Name, "sudo systemctl kill --signal=CONT "+p.Unit)
		return []runner.Finding{f.Cure(p.Title+" hangs", cure).Explain("A signal has stopped its process %d.", pid)}
	}
	var soft, hard int
	_, limits, _ := strings.Cut(readProc(ctx, o, pid, "limits"), "Max open files")
	if _, err := fmt.Sscan(limits, &soft, &hard); err != nil {
		return nil
	}
	if soft-countFilesBelow(ctx, o, pid, soft) >= filesPerClient {
		return nil
	}
	cure := advice.Say("end the clients that are not needed, or raise LimitNOFILE of " + p.Unit + " and restart it")
	if soft < hard {
		cure = advice.Say("to raise the limit until its next start, ").
			RunOn(o.Host.Name, fmt.Sprintf("sudo -u %s prlimit --pid %d --nofile=%d:", p.User, pid, hard))
	}
	// Connected clients go on, and their number is the application's.
	f.Code, f.Broken, f.Stops, f.Hinders = fault.OpenFileLimit, false, 0, p.Serves
	what := fmt.Sprintf("%s is at its limit of %d open files", p.Title, soft)
	f.Harm = "new clients wait on " + o.Host.Name
	return []runner.Finding{f.Cure(what, cure).Explain("New clients wait until others disconnect.")}
}

// countFilesBelow leaves out descriptors from before a limit was lowered: it applies to their numbers.
func countFilesBelow(ctx context.Context, r modules.Reader, pid, limit int) (count int) {
	names, _ := r.ReadDir(ctx, fmt.Sprintf("/proc/%d/fd", pid)) // without them, the probe decides
	for _, name := range names {
		if n, _ := strconv.Atoi(name); n < limit {
			count++
		}
	}
	return count
}

func (p Proxy) describeSilence(ctx context.Context, o *runner.Observer, pid int, waited time.Duration) runner.Finding {
	switch {
	case p.IsStuck == nil:
	case !p.IsStuck(ctx):
		return p.Unseen()
	case isAsleep(ctx, o, pid):
		return p.AtLimit()
	}
	what := fmt.Sprintf("%s runs, but has not answered a new connection in %.0f s", p.Title, waited.Seconds())
	// A restart would wait 90 s for a process that handles no signals.
	return p.newFinding().Cure(what,
		advice.Say("if this lasts, ").RunOn(o.Host.Name, "sudo systemctl kill --signal=KILL "+p.Unit).
			Say(", which ends its clients' connections; systemd then starts "+p.Title+" again")).
		Explain("%s", journald.Quote(ctx, o, p.Unit, time.Now().Add(-time.Minute)))
}

// isAsleep reports whether a process waits for events.
func isAsleep(ctx context.Context, r modules.Reader, pid int) bool {
	return strings.Contains(readProc(ctx, r, pid, "wchan"), "poll")
}

// isOverloaded reports whether more than two processes want each processor.
func isOverloaded(ctx context.Context, r modules.Reader) bool {
	text, _ := r.ReadFile(ctx, "/proc/loadavg", 0)
	lastMinute, _, _ := strings.Cut(string(text), " ")
	load, _ := strconv.ParseFloat(lastMinute, 64)
	return load > float64(2*runtime.NumCPU())
}

// readProc returns "" for a process that has ended.
func readProc(ctx context.Context, r modules.Reader, pid int, name string) string {
	text, _ := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/%s", pid, name), 0)
	return string(text)
}

package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/pooler"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// resumeTimer is the systemd timer that resumes clients if the run does not.
const resumeTimer = "pgrun-release-clients"

// holdClients pauses PgBouncer: running transactions finish, and new ones wait.
//
// Bounded: on purpose, since clients wait meanwhile.
func (r *Role) holdClients(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Func{Name: "clients wait", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		return &modules.Change{
			Label:   modules.VerbWait.Of("for PgBouncer to pause its clients"),
			Summary: fmt.Sprintf("for %s at most", platform.HoldLimit), Waits: true,
			Apply: func(ctx context.Context, h modules.Host) error {
				// PAUSE fails if an earlier run left PgBouncer paused.
				if err := resumeIfHeld(ctx, h); err != nil {
					return err
				}
				all, err := runningProcesses(ctx, h)
				if err != nil {
					return err
				}
				if err := startResumeTimer(ctx, h, all); err != nil {
					return err
				}
				return r.pauseAll(ctx, h, all)
			},
		}, nil
	}})
}

// errForeignPause means that PAUSE failed because of a pause that pgrun did not start.
var errForeignPause = errors.New("somebody else has paused this PgBouncer")

// alreadyPaused matches PgBouncer's response to a second PAUSE. Since 1.26 the response omits "suspended/".
var alreadyPaused = regexp.MustCompile(`already (suspended/)?paused`)

// pauseAll pauses all PgBouncer processes. It fails if someone else has already paused one of them.
func (r *Role) pauseAll(ctx context.Context, h modules.Host, all []process) error {
	var each sync.WaitGroup
	results := make([]error, len(all))
	for i, p := range all {
		each.Go(func() { results[i] = r.pauseProcess(ctx, h, p) })
	}
	each.Wait()
	var ours []process
	for i, p := range all {
		if !errors.Is(results[i], errForeignPause) {
			ours = append(ours, p)
		}
	}
	failed := errors.Join(results...)
	if len(ours) == len(all) {
		return failed
	}
	// Undo pgrun's own pauses now. The resume timer resumes all processes, so it would end the other pause too.
	return errors.Join(failed, resumeProcesses(context.WithoutCancel(ctx), h, ours))
}

// pauseProcess makes new transactions wait, and waits for the running ones. A PgBouncer that does not respond serves no
// clients either.
func (r *Role) pauseProcess(ctx context.Context, h modules.Host, p process) error {
	argv := program.ArgvNow(ctx, h, pooler.Pause(), p.Sockets(), strconv.Itoa(r.Port))
	ctx, cancel := context.WithTimeout(ctx, pooler.MaxPauseTime)
	defer cancel()
	_, err := h.Exec(ctx, modules.Command{Argv: argv})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil
	case err != nil && alreadyPaused.MatchString(err.Error()):
		return errForeignPause
	}
	return err
}

// resumeCommand returns the command that ends a pause. It sends a signal, because RESUME on the console fails if
// pgrun's resume timer has already ended the pause.
func resumeCommand(all []process) []string {
	return append([]string{"systemctl", "kill", "--signal=USR2"}, unitNames(all)...)
}

func startResumeTimer(ctx context.Context, h modules.Host, all []process) error {
	_, err := h.Exec(ctx, modules.Command{Argv: append([]string{
		"systemd-run", "--quiet", "--collect", "--unit=" + resumeTimer, "--description=Clients of PgBouncer go on",
		"--on-active=" + strconv.Itoa(int(platform.HoldLimit.Seconds())), "--timer-property=AccuracySec=100ms",
	}, resumeCommand(all)...)})
	if err != nil {
		return fmt.Errorf("did not pause clients: cannot start the timer that resumes them if this run dies: %w", err)
	}
	return nil
}

// resumeIfHeld resumes the clients that pgrun paused. If the resume timer is not running, it does nothing: either the
// pause has ended, or pgrun did not start it.
func resumeIfHeld(ctx context.Context, h modules.Host) error {
	waits, err := isResumeTimerActive(ctx, h)
	if err != nil || !waits {
		return err
	}
	all, err := runningProcesses(ctx, h)
	if err != nil {
		return err
	}
	return resumeProcesses(ctx, h, all)
}

// resumeProcesses resumes these processes, then stops the timer that would have resumed them.
func resumeProcesses(ctx context.Context, h modules.Host, all []process) error {
	if len(all) > 0 {
		if _, err := h.Exec(ctx, modules.Command{Argv: resumeCommand(all)}); err != nil {
			return err
		}
	}
	unstopped := h.Job(ctx, resumeTimer+".timer", "stop")
	if unstopped == nil {
		return nil
	}
	// The timer may have fired meanwhile, and is then gone.
	if isActive, err := isResumeTimerActive(ctx, h); !isActive {
		return err
	}
	return unstopped
}

func isResumeTimerActive(ctx context.Context, r modules.Reader) (bool, error) {
	timer, err := r.Unit(ctx, resumeTimer+".timer")
	return err == nil && timer.Running(), err
}

// releaseDue returns the reason to resume PgBouncer if pgrun may have left it paused, and "" otherwise.
func releaseDue(ctx context.Context, o *runner.Observer) (string, error) {
	if waits, err := isResumeTimerActive(ctx, o); err != nil || !waits {
		return "", err
	}
	return "clients wait", nil
}

// releaseClients resumes PgBouncer once HAProxy routes to the new leader.
//
// Bounded: on purpose, since clients wait meanwhile.
func (r *Role) releaseClients(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Func{Name: "clients resume", Find: func(context.Context, modules.Reader) (*modules.Change,
		error) {
		return &modules.Change{
			Label:   modules.VerbWait.Of("for PgBouncer to resume its clients"),
			Summary: "the leader accepts writes", Waits: true,
			Apply: func(ctx context.Context, h modules.Host) error {
				if rest.Standby(ctx, h, t.View) {
					if err := resumeIfHeld(ctx, h); err != nil { // KILL fails during a pause
						return err
					}
					return r.disconnectClients(ctx, h, t.Observer)
				}
				unrouted := haproxy.Follow(ctx, h, t.View)
				return errors.Join(unrouted, resumeIfHeld(ctx, h)) // resume clients even if routing failed
			},
		}, nil
	}})
}

// disconnectClients closes all client connections. In a cluster that has just become the standby cluster, clients would
// otherwise wait for query_wait_timeout before trying the other cluster.
func (r *Role) disconnectClients(ctx context.Context, h modules.Host, o *runner.Observer) error {
	all, failed := runningProcesses(ctx, h)
	for _, p := range all {
		databases, err := r.showTable(ctx, o, p, databasesTable)
		for _, database := range databases {
			for _, command := range []string{"KILL", "RESUME"} {
				if name := database["name"]; name != "pgbouncer" {
					_, refused := h.Exec(ctx, r.consoleCommand(o.View, p, command+" "+quote.Identifier(name)))
					err = errors.Join(err, refused)
				}
			}
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

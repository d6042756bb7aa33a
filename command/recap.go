package command

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
)

// kindInvalid is the failure of exit code 4. Only the command line has it, since no host is contacted.
const kindInvalid advice.Kind = "invalid"

// printsEvents reports whether a command line asks for events as JSON. It works on one that has a wrong flag, too.
func printsEvents(app *cli.App, args []string) (isJSON bool) {
	if len(args) == 0 {
		return false
	}
	cmd := findSubcommand(app, args[1:])
	if cmd != nil && !slices.Contains([]string{"status", "audit", "history", "logs", "drill", execName}, cmd.Name) {
		return false
	}
	for i, arg := range args[1:] { // the last one counts
		if format, has := strings.CutPrefix(arg, "--output="); has {
			isJSON = format == "json"
		} else if args[i] == "--output" {
			isJSON = arg == "json"
		}
	}
	return isJSON
}

// recapState makes sure that a stream of events ends with a recap, however the command ends.
type recapState struct {
	mu       sync.Mutex
	isWanted bool // the command prints events as JSON
	hasBegun bool // it has contacted hosts. A listing or a help that succeeds has no recap
	printed  *int // the exit code in the recap that was printed
}

// begin notes that the command prints its events, and no listing.
func (r *recapState) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasBegun = true
}

// recapWatcher notes the recap that a run prints itself.
type recapWatcher struct {
	report.Reporter
	state *recapState
}

func (w recapWatcher) Event(e runner.Event) {
	if w.Reporter.Event(e); e.Event == runner.EventRecap {
		w.state.mu.Lock()
		defer w.state.mu.Unlock()
		w.state.printed = e.ExitCode
	}
}

// printRecap prints the last event, unless the run has done so with this exit code.
func (p *program) printRecap(err error, code int) {
	r := &p.recap
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isWanted || code == report.ExitOK && !r.hasBegun || r.printed != nil && *r.printed == code {
		return
	}
	recap := runner.Event{Event: runner.EventRecap, OK: new(code == report.ExitOK), ExitCode: &code}
	if err != nil && !errors.As(err, new(exitCode)) {
		recap.Failure = &runner.Failure{Problem: advice.Problem{Kind: advice.KindInternal, What: advice.Say(err.Error())}}
		if code == report.ExitInvalid {
			recap.Failure.Kind = kindInvalid
		}
	}
	r.printed = &code
	report.JSON(p.stdout).Event(recap) // stderr and the exit code have the error even if this cannot be written
}

// exitOnSignal lets a command that only reads end with a recap when it is interrupted. It has nothing to clean up.
func (p *program) exitOnSignal() (release func()) {
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		select {
		case <-done:
		case <-signals:
			time.AfterFunc(time.Second, func() { os.Exit(report.ExitInterrupted) }) // nobody may be reading
			p.printRecap(nil, report.ExitInterrupted)
			os.Exit(report.ExitInterrupted)
		}
	}()
	return func() {
		signal.Stop(signals)
		close(done)
	}
}

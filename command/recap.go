package command

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
)

// kindInvalid is the failure of exit code 4. Only the command line has it, since no host is contacted.
const kindInvalid advice.Kind = "invalid"

// printsEvents reports whether a command line asks for events as JSON. It works on one that has a wrong flag, too.
func printsEvents(app *cli.App, args []string) bool {
	if len(args) == 0 {
		return false
	}
	cmd := findSubcommand(app, args[1:])
	if cmd != nil && !slices.Contains([]string{"status", "drill", execName}, cmd.Name) {
		return false
	}
	for i, arg := range args {
		if arg == "--output=json" || arg == "json" && i > 0 && args[i-1] == "--output" {
			return true
		}
	}
	return false
}

// printFailedRecap gives a script the last event of a command that has ended before its run.
func (p *program) printFailedRecap(err error, code int) {
	problem := advice.Problem{Kind: advice.KindInternal, What: advice.Say(err.Error())}
	if code == report.ExitInvalid {
		problem.Kind = kindInvalid
	}
	recap := runner.Event{Event: runner.EventRecap, OK: new(bool), Failure: &runner.Failure{Problem: problem}}
	report.JSON(p.stdout).Event(recap) // stderr and the exit code have the error even if this cannot be written
}

package command

import (
	"context"
	"io"

	"github.com/pgrun/pgrun/command/internal/advice"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner/control"
)

// Run prepares and executes a run without the command line, and returns the exit code that pgrun would have. It prints
// what pgrun prints into a pipe. It asks nothing, so a consent must be among the inventory's extra variables.
// Canceling ctx ends the run after the current steps.
func Run(ctx context.Context, options control.Options, stdout, stderr io.Writer) int {
	plan, err := control.Prepare(ctx, options)
	printWarnings(stderr, options.Problems)
	if err != nil {
		return printError(stderr, err)
	}
	if name := plan.Unagreed(); name != "" {
		return printError(stderr, usagef("%s needs your consent: set the extra variable %s to the name of the cluster",
			options.Playbook.Path, name))
	}
	renderer := advice.Renderer{Inventory: plan, Describe: advice.DescribeBuiltIns(options.Registry)}
	for _, path := range options.Inventory.Paths {
		renderer.Flags = append(renderer.Flags, "-i", path)
	}
	shown := report.Plain(stdout, report.Options{Verbose: options.Verbosity > 0, Diff: options.Diff, Check: options.Check})
	return showRun(context.WithoutCancel(ctx), plan, renderer.Attach(shown), ctx.Done(), stderr)
}

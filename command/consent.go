package command

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/report"
)

// askConsent previews a playbook that needs confirmation, and asks the user to confirm by typing the cluster name.
// Scripts pass the name on the command line instead.
func (p *program) askConsent(c *cli.Context, plan *control.Plan, name string) error {
	variable := plan.Unagreed()
	if variable == "" {
		return nil
	}
	if !isTerminal(os.Stdin) {
		how := "-e " + variable + "=NAME"
		if c.Command.Name == "drill" {
			how = "--yes NAME"
		}
		return usagef("%s needs your consent: preview it with --check, then confirm with %s, "+
			"where NAME is the name of the cluster", name, how)
	}
	shown, err := p.newReporter(c, "")
	if err != nil {
		return err
	}
	summary := control.Run(c.Context, plan.Preview(), control.Operator{Report: shown.Event, Stop: make(chan struct{})})
	shown.Event(summary.Recap())
	if err := shown.Close(); err != nil {
		return err
	}
	if !summary.OK() {
		fmt.Fprintf(p.stderr, "pgrun: nothing was changed: %s would not succeed\n", name)
		return exitCode(report.ExitCode(summary.Kinds, false))
	}
	fmt.Fprint(p.stderr, "\nTo continue, type the name of the cluster: ")
	typed, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil {
		return usagef("nothing was changed: %v", err)
	}
	return plan.Agree(strings.TrimSpace(typed))
}

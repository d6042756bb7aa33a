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

// agree shows what a playbook would do that needs consent, and has a person type the name of the
// cluster. Programs write that name.
func (p *program) agree(c *cli.Context, plan *control.Plan, name string) error {
	variable := plan.Unagreed()
	if variable == "" {
		return nil
	}
	if !isTerminal(os.Stdin) {
		how := "-e " + variable + "=NAME"
		if c.Command.Name == "drill" {
			how = "--yes NAME"
		}
		return usagef("%s needs your consent: --check shows what it would do, and %s does it, "+
			"where NAME is that of the cluster", name, how)
	}
	shown, err := p.reporter(c, "")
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
	fmt.Fprint(p.stderr, "\nTo go on, type the name of the cluster: ")
	typed, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil {
		return usagef("nothing was changed: %v", err)
	}
	return plan.Agree(strings.TrimSpace(typed))
}

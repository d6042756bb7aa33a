// Package consent shows on a terminal what a run would do, and asks the operator to confirm it.
package consent

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/pgrun/pgrun/command/internal/playbookhelp"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// ShowPlan runs a plan in check mode, and closes the reporter.
func ShowPlan(ctx context.Context, plan *control.Plan, shown report.Reporter) (control.Summary, error) {
	summary := control.Run(ctx, plan.Preview(), control.Operator{Report: shown.Event, Stop: make(chan struct{})})
	recap := summary.Recap()
	if !summary.OK() { // no run follows
		recap.ExitCode = new(report.ExitCode(summary.Kinds, false))
	}
	shown.Event(recap)
	return summary, shown.Close()
}

// Ask says what is at stake, and returns the line that the operator types.
func Ask(plan *control.Plan, book *playbooks.Playbook, keyboard, screen *os.File) (string, error) {
	what, clusters := plan.ConsentPrompt()
	question := fmt.Sprintf("\n%s on %s\n%sTo continue, type %s: ", book.Path, strings.Join(clusters, ", "),
		playbookhelp.FormatImpact(playbookhelp.ReadHeader(book)), what)
	fmt.Fprint(screen, question)
	if !term.IsTerminal(int(screen.Fd())) {
		// With all output in a file, the run would seem to hang. If the terminal is read-only, nothing more can be done.
		fmt.Fprint(keyboard, "\nThe plan is in the redirected output."+question)
	}
	typed, err := bufio.NewReader(keyboard).ReadString('\n')
	if err != nil {
		fmt.Fprintln(screen)
		return "", err
	}
	return strings.TrimSpace(typed), nil
}

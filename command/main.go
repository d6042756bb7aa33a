// Package command is pgrun's command line: cmd_VERB.go for each verb.
//
//	pgrun PLAYBOOK [flags]     run a playbook, a file or a built-in one
//	pgrun init                 write an inventory, with what it needs
//	pgrun inventory            show what the inventory says
//	pgrun version
//
// Flags have Ansible's letters where Ansible has them, and stand before or
// after the playbook. Results go to stdout, diagnostics to stderr. Exit codes
// are those of report.ExitCode; what is wrong with flags, inventory or playbook
// is 4, and no host was contacted then.
package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
	"github.com/pgrun/pgrun/runner/worker"
)

// Main runs the command line and returns the exit code. self and registry come
// from the program's main, so that a program with roles of its own has the
// whole command line too.
func Main(self worker.Self, registry runner.Registry, args []string) int {
	p := &program{self: self, registry: registry, stdout: os.Stdout, stderr: os.Stderr}
	if len(args) > 0 {
		p.name = filepath.Base(args[0])
	}
	return p.main(args)
}

// program has what the verbs share.
type program struct {
	name           string // of the executable
	self           worker.Self
	registry       runner.Registry
	stdout, stderr *os.File
}

// exitCode is an error that was already shown.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit %d", int(c)) }

// usageError is a wrong command line.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func (p *program) main(args []string) (code int) {
	// The runtime's exit code for a panic, 2, would mean a failed host.
	defer func() {
		if r := recover(); r != nil {
			fmt.Fprintf(p.stderr, "pgrun: internal error: %v\n%s", r, debug.Stack())
			code = report.ExitInternal
		}
	}()
	app := p.app()
	args, err := arrange(app, args)
	if err == nil {
		err = app.Run(args)
	}
	return tell(p.stderr, err)
}

// tell prints an error and returns its exit code.
func tell(stderr io.Writer, err error) int {
	var code exitCode
	var usage usageError
	var unmade scaffold.UsageError
	var problems *config.Error
	switch {
	case err == nil:
		return report.ExitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &problems):
		fmt.Fprintf(stderr, "%v\npgrun: %s; no host was contacted\n", problems, report.Count(len(problems.Problems), "problem"))
		return report.ExitInvalid
	case errors.As(err, &usage), errors.As(err, &unmade):
		fmt.Fprintf(stderr, "pgrun: %v\n", err)
		return report.ExitInvalid
	}
	fmt.Fprintf(stderr, "pgrun: %v\n", err)
	return report.ExitInternal
}

func (p *program) app() *cli.App {
	return &cli.App{
		Name:                      "pgrun",
		Usage:                     "build and run highly available PostgreSQL clusters",
		Flags:                     runFlags(),
		Action:                    p.run,
		Commands:                  p.verbs(),
		Writer:                    p.stdout,
		ErrWriter:                 p.stderr,
		HideVersion:               true,
		DisableSliceFlagSeparator: true, // a comma in -e or -i is not a separator
		ExitErrHandler:            func(*cli.Context, error) {},
		OnUsageError:              onUsageError,
		CustomAppHelpTemplate:     helpTemplate,
	}
}

// verbs returns all verbs; a run of a playbook has none.
func (p *program) verbs() []*cli.Command {
	verbs := []*cli.Command{
		p.initVerb(), p.inventoryVerb(), withSudo(withTrust(p.statusVerb())), p.execVerb(),
		withSudo(withTrust(p.drillVerb())), withTrust(p.connectVerb()),
		p.userDataVerb(), p.roleVerb(), p.completionVerb(), p.completeVerb(), p.manVerb(), p.versionVerb(),
		p.putSecretsVerb(), p.imdsVerb(), p.vaultVerb(),
	}
	verbs = append(verbs, p.bootVerbs()...)
	for _, verb := range verbs {
		verb.OnUsageError, verb.CustomHelpTemplate, verb.HideHelpCommand = onUsageError, verbTemplate, true
		withSettings(verb)
	}
	return verbs
}

// onUsageError writes flags as they are written on this command line.
func onUsageError(_ *cli.Context, err error, _ bool) error {
	return usagef("%s", oneDash.ReplaceAllString(err.Error(), " for --$1"))
}

var oneDash = regexp.MustCompile(` for (?:flag )?-(\w)`)

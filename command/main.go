// Package command implements pgrun's command line. Each subcommand is in a file cmd_NAME.go.
//
//	pgrun PLAYBOOK [flags]     run a playbook, a file or a built-in one
//	pgrun PLAYBOOK --help      explain it
//	pgrun init                 write an inventory, its passwords and its CA
//	pgrun inventory            show the inventory
//	pgrun version
//
// Flags use the same letters as in Ansible, and may come before or after the playbook. Results go to stdout,
// diagnostics to stderr. The exit codes come from report.ExitCode. Invalid flags, inventories or playbooks exit with 4
// before any host is contacted.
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
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/worker"
)

// Main runs the command line and returns the exit code. A program with custom roles can reuse the whole command line by
// passing its own worker.Self and registry.
func Main(self worker.Self, registry runner.Registry, args []string) int {
	p := &program{self: self, registry: registry, stdout: os.Stdout, stderr: os.Stderr}
	if len(args) > 0 {
		p.name = filepath.Base(args[0])
	}
	return p.main(args)
}

// program holds the state shared by all subcommands.
type program struct {
	name           string // name of the executable
	self           worker.Self
	registry       runner.Registry
	stdout, stderr *os.File

	sudoPasswordOnce func() (config.Secret, error)
	recap            recapState
}

// exitCode is an error that carries only an exit code, because its cause was already reported.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit %d", int(c)) }

// usageError is an error in the command line.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func (p *program) main(args []string) (code int) {
	// The Go runtime exits with 2 on a panic, but for pgrun 2 means that a host failed.
	defer func() {
		if r := recover(); r != nil {
			fmt.Fprintf(p.stderr, "pgrun: internal error: %v\n%s", r, debug.Stack())
			code = report.ExitInternal
			p.printRecap(fmt.Errorf("internal error: %v", r), code)
		}
	}()
	app := p.newApp()
	p.recap.isWanted = printsEvents(app, args)
	normalized, err := p.normalizeArgs(app, args)
	if err == nil {
		err = app.Run(normalized)
	}
	code = printError(p.stderr, err)
	p.printRecap(err, code)
	return code
}

// printError prints an error and returns its exit code.
func printError(stderr io.Writer, err error) int {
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
		fmt.Fprintf(stderr, "%v\npgrun: %s; no host was contacted\n", problems, report.Count(problems.Count(), "problem"))
		return report.ExitInvalid
	case errors.As(err, &usage), errors.As(err, &unmade):
		fmt.Fprintf(stderr, "pgrun: %v\n", err)
		return report.ExitInvalid
	}
	fmt.Fprintf(stderr, "pgrun: %v\n", err)
	return report.ExitInternal
}

func (p *program) newApp() *cli.App {
	return &cli.App{
		Name:                      "pgrun",
		Usage:                     "build and run highly available PostgreSQL clusters",
		Flags:                     runFlags(),
		Action:                    p.runPlaybookCommand,
		Commands:                  p.subcommands(),
		Writer:                    p.stdout,
		ErrWriter:                 p.stderr,
		HideVersion:               true,
		DisableSliceFlagSeparator: true, // a comma in -e or -i is not a separator
		ExitErrHandler:            func(*cli.Context, error) {},
		OnUsageError:              onUsageError,
		HideHelp:                  true, // see helpCommand
	}
}

// subcommands returns all subcommands. Running a playbook is the app's default action.
func (p *program) subcommands() []*cli.Command {
	commands := []*cli.Command{
		p.initCommand(), p.inventoryCommand(), withSudo(withTrust(p.statusCommand())), p.execCommand(),
		withSudo(withTrust(p.drillCommand())), withTrust(p.connectCommand()), withSudo(withTrust(p.auditCommand())),
		withSudo(withTrust(p.historyCommand())),
		p.userDataCommand(), p.roleCommand(), p.completionCommand(), p.completeCommand(), p.manCommand(), p.versionCommand(),
		withSudo(withTrust(p.logsCommand())), p.putSecretsCommand(), p.imdsCommand(), p.vaultCommand(), p.schemaCommand(),
		p.helpCommand(),
	}
	commands = append(commands, p.bootCommands()...)
	for _, cmd := range commands {
		cmd.OnUsageError, cmd.CustomHelpTemplate, cmd.HideHelpCommand = onUsageError, subcommandTemplate, true
		withSettings(cmd)
	}
	return commands
}

// onUsageError rewrites flag names in the error to pgrun's form, with two dashes.
func onUsageError(_ *cli.Context, err error, _ bool) error {
	return usagef("%s", oneDash.ReplaceAllString(err.Error(), " for --$1"))
}

var oneDash = regexp.MustCompile(` for (?:flag )?-(\w)`)

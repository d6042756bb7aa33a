package command

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/run/report"
)

const (
	sudoHelp = `  -K, --ask-become-pass    ask for the sudo password
      --become-password-file FILE
                           read it from a file, a script, or - for standard
                           input; also --become-pass-file
`
	hostKeysHelp = `      --accept-new-host-keys
                           remember the keys of hosts seen for the first time
`
	becomeHelp = `  -b, --become             run tasks as root, unless a task overrides it
      --become-user USER   run tasks as this user (default: root)
  -c, --connection TYPE    local: run tasks on this machine (default: ssh)
      --become-method sudo
                           sudo is the only method
`
	// maxSudoPassword limits how many bytes are read. sudo's own limit is lower.
	maxSudoPassword = 4096
)

// sudoFlags returns the flags of every subcommand that connects to hosts.
func sudoFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "ask-become-pass", Aliases: []string{"K"}},
		&cli.StringFlag{Name: "become-password-file", Aliases: []string{"become-pass-file"}},
	}
}

// becomeFlags returns the flags of the subcommands that run tasks.
func becomeFlags() []cli.Flag {
	return append(sudoFlags(),
		&cli.BoolFlag{Name: "become", Aliases: []string{"b"}},
		&cli.StringFlag{Name: "become-user"},
		&cli.StringFlag{Name: "become-method", Action: func(_ *cli.Context, method string) error {
			if strings.TrimPrefix(method, "ansible.builtin.") != "sudo" {
				return usagef("--become-method %s: only sudo is supported", method)
			}
			return nil
		}},
	)
}

// withSudo adds the flags for logging in to a subcommand, and lists them in its help after --private-key.
func withSudo(cmd *cli.Command) *cli.Command {
	const keyHelp = "log in with this key\n"
	cmd.Flags = append(cmd.Flags, flagsOf("accept-new-host-keys", sudoFlags()...)...)
	cmd.Description = strings.Replace(cmd.Description, keyHelp, keyHelp+sudoHelp+hostKeysHelp, 1)
	return cmd
}

// sudoPassword returns the sudo password from -K or --become-password-file. It returns an empty secret if no host will
// be contacted.
func (p *program) sudoPassword(c *cli.Context) (config.Secret, error) {
	ask, path := c.Bool("ask-become-pass"), c.String("become-password-file")
	switch {
	case ask && path != "":
		return config.Secret{}, usagef("-K and --become-password-file both supply the sudo password: use only one of them")
	case !ask && path == "", isListOnly(c):
		return config.Secret{}, nil
	case c.Bool("local") && os.Geteuid() == 0: // it calls no sudo
		return config.Secret{}, nil
	case ask:
		password, err := p.askSudoPassword()
		if err != nil {
			return config.Secret{}, usagef("-K: no password was read (%v): use --become-password-file", err)
		}
		return config.NewSecret(password), nil
	}
	saved, err := p.readSudoPassword(c, path)
	if err != nil {
		return config.Secret{}, usagef("--become-password-file: %v", err)
	}
	text, err := inputfile.DecodeText(saved)
	if err != nil {
		return config.Secret{}, usagef("--become-password-file %s: %v", path, err)
	}
	password := strings.Trim(string(text), "\r\n")
	if password == "" || strings.ContainsAny(password, "\r\n") {
		return config.Secret{}, usagef("--become-password-file %s: expected one line with the password", path)
	}
	return config.NewSecret(password), nil
}

// readSudoPassword reads a file, or runs it if it is executable, as Ansible does.
func (p *program) readSudoPassword(c *cli.Context, path string) ([]byte, error) {
	if path == "-" {
		return inputfile.ReadAll(os.Stdin, maxSudoPassword)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return inputfile.ReadAll(f, maxSudoPassword)
	}
	return p.runSudoScript(c, path)
}

// runSudoScript runs a password script. Like a !command program, the script is refused if other users could change it.
func (p *program) runSudoScript(c *cli.Context, path string) ([]byte, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	const origin = "command line"
	files, problems := &config.Files{}, &config.Problems{}
	files.Parse(origin, fmt.Appendf(nil, "!command [%q]", path), problems)
	checkTrust(c, origin, files, problems)
	if err := problems.Err(); err != nil {
		return nil, err
	}
	script := exec.CommandContext(c.Context, path)
	output := &inputfile.Output{Limit: maxSudoPassword}
	script.Stdin, script.Stdout, script.Stderr = os.Stdin, output, p.stderr
	if err := script.Run(); err != nil {
		return nil, fmt.Errorf("%s is executable, so it was run as a script, which failed: %w", path, err)
	}
	return output.Bytes()
}

// askSudoPassword prompts on the terminal without echo. Without a terminal it reads a line from stdin.
func (p *program) askSudoPassword() (string, error) {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		line, err := bufio.NewReader(io.LimitReader(os.Stdin, maxSudoPassword)).ReadString('\n')
		if line == "" {
			return "", err
		}
		return strings.TrimRight(string(inputfile.Decode([]byte(line))), "\r\n"), nil
	}
	defer tty.Close()
	before, err := term.GetState(int(tty.Fd()))
	if err != nil {
		return "", err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	go func() {
		if _, interrupted := <-signals; interrupted { // restore the terminal on a signal, or echo would stay off
			_ = term.Restore(int(tty.Fd()), before)
			fmt.Fprintln(tty)
			os.Exit(report.ExitInterrupted)
		}
	}()
	fmt.Fprint(tty, "BECOME password: ")
	defer fmt.Fprintln(tty)
	password, err := term.ReadPassword(int(tty.Fd()))
	return string(password), err
}

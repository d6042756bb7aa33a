package config

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// Command is a program and its arguments, written as a YAML list. The controller runs it on demand.
type Command struct {
	argv []string
	dir  string // directory of the file that defines the command
}

// IsSet reports whether a command is configured.
func (c Command) IsSet() bool { return len(c.argv) > 0 }

// MarshalYAML returns the program and its arguments as a list.
func (c Command) MarshalYAML() (any, error) { return c.argv, nil }

// Output runs the command without a shell and returns its output. The working directory is that of the YAML file that
// defines the command. The timeout is 30 seconds.
func (c Command) Output(ctx context.Context, input []byte) (string, error) {
	text, err := runCommand(ctx, c.dir, c.argv, input, maxSecret)
	if err != nil {
		return "", fmt.Errorf("the command %s: %w", c.argv[0], err)
	}
	return text, nil
}

func (d *decoder) decodeCommand(n *yaml.Node, out reflect.Value, path string) {
	pos := d.files.Pos(n)
	c := Command{dir: filepath.Dir(pos.File)}
	d.decodeValue(n, reflect.ValueOf(&c.argv).Elem(), path)
	if c.IsSet() && d.files.distrust != nil {
		if fault := d.files.distrust(pos.File, c.argv); fault != "" {
			d.problems.Add(pos, path, "%s", fault)
		}
	}
	out.Set(reflect.ValueOf(c))
}

// Listing runs an inventory script in the working directory, and returns up to 64 MiB of output. It times out after 30
// seconds.
func Listing(ctx context.Context, path string, arguments ...string) (string, error) {
	program, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("cannot be found: %w", err)
	}
	return runCommand(ctx, "", append([]string{program}, arguments...), nil, inputfile.MaxListing)
}

const commandTimeout = 30 * time.Second

// runCommand runs a command in dir with the given stdin, and returns up to limit bytes of output. The command gets its
// own process group, which is killed on timeout.
func runCommand(ctx context.Context, dir string, argv []string, input []byte, limit int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	stdout, stderr := &inputfile.Output{Limit: limit}, &inputfile.Output{Limit: maxSecret}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = dir, bytes.NewReader(input), stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	var exit *exec.ExitError
	var start *exec.Error
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", fmt.Errorf("timed out after %s", commandTimeout)
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.Is(err, exec.ErrWaitDelay):
		return "", errors.New("left a process behind that still holds the output open: " +
			"redirect that process's output (>/dev/null 2>&1)")
	case errors.As(err, &exit):
		complaint, _ := stderr.Bytes() // a part of it will do
		return "", fmt.Errorf("%w%s", exit, stderrTail(string(complaint)))
	case errors.As(err, &start): // the caller adds the program's name
		return "", start.Err
	case err != nil:
		return "", inputfile.Reason(err)
	}
	output, err := stdout.Bytes()
	if err != nil {
		return "", err
	}
	return string(inputfile.Decode(output)), nil
}

// stderrTail returns the last lines of a command's stderr.
func stderrTail(stderr string) string {
	const limit = 5
	if stderr == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(stderr), "\n")
	return ": " + strings.Join(lines[max(0, len(lines)-limit):], "\n")
}
